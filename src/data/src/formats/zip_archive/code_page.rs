//! Guesses the code page of the names in a zip. Windows writes that of its language, and does not say which.
//!
//! Names are too short for a general detector, and it lacks the code pages of DOS. So each reading gets a cost,
//! about ten times the logarithm of how unlikely its letters are, and the cheapest wins.
//!
//! Rule: the guess does not depend on this machine's language, so that all machines make the same set.

use std::{borrow::Cow, collections::BTreeSet};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{BIG5, EUC_KR, Encoding, GBK, IBM866, SHIFT_JIS, WINDOWS_1252};
use yore::code_pages::{CP437, CP850, CP852, CP857};

/// Words that a guess is based on, and the bytes of each.
const MAX_WORDS: usize = 1000;
const MAX_WORD: usize = 255;

/// The cost of a plain letter, and what a rare one adds.
const ASCII: i64 = 32;
const RARE: i64 = 20;
/// The cost of a sign that names hardly have, and of a letter that does not suit its neighbour.
const ODD: i64 = 140;
const MISFIT: i64 = 45;
/// The lead of the Western code pages, which are the most common and the zip format's own.
const USUAL: i64 = 8;
/// What the detector's vote is worth, and a class that a model knows.
const VOTE: i64 = 15;
const KNOWN: i64 = 1000;

/// For each language its accented letters, from the most frequent, and the plain ones that it hardly has.
const WESTERN: &str = "äüöß éèêâçàîôûëïùkw ñóíáéúükw ãçáéíóêâõúôàkwy àèòìùéjkwy øæåéqwz äöåéqwz \
                       ðáíþóöæúéýcqwz";
const CENTRAL: &str = "łóżęąśńćźqvx áíčěžřšéýůňúťďóqwx áčíšžýľéúťňôďäóqwx áéöóőüíúűqwx čšžćđqwxy \
                       ăşţâîkqwy";
const TURKISH: &str = "ıüşçğöİqwx";
const CYRILLIC: &str = "абвгдежзийклмнопрстуфхцчшщъыьэюяёєї";

/// Nearly all Korean bytes are also common Chinese characters. These syllables tell them apart.
const KOREAN: &str = "\
    가각간갈감갑강개객거건걸검것게격견결경계고곡곤곰공과관광괴교구국군굴귀귤균그근글금급기긴길김\
    까깨꽃끼나날남낭내냉너넘네녀년노녹논농높누눈뉴느는늑늘능니님다단달닭담답당대더데도독돌동돼되\
    된두드든들등디딸땅때또뚜라락란람랑래량러런럭럼레려력련령로록론료루류르른를름리린림립마막만많\
    말맑망매맥머먹멍메며면명모목몬못몽무문물미민밀및바박반받발밤밥방배백버번벌범법베벽변별병보복\
    본볼봄부북분불붕브블비빈빛빠빨빵뿌사산살삼상새색생서석선설성세셋션소속손솔송수숙순술숫숭숲스\
    슬슴습승시식신실심쓰아악안않알암압앞애액야약양어언얼업없었에여역연열염엽영예오옥온올옷와완왕\
    외왼요용우운울움웃원월위유육으은을음의이인일임입있잎자작잔잘잠장재저적전절점접정제조족존종좋\
    주죽준줄중쥐즈증지직진질집쪽차착참창채책처천철청체초촬최추축출충츠측치칙친침카칼캔커컴컵케코\
    콘콩크큰클키타탁탄탈탕태터테토통투트특틱티파판패퍼페편평포폭폰표품풍프플피필하학한할함합항해\
    햄행향허험현형호홍화확환활황회효후훈휴흐흑흰히";

/// Chinese characters that are frequent in the names of classes and folders, in both their forms.
const CHINESE: &str = "\
    的一是不了人我在有他中大小上下个個来來们到时時国國子生年出地要会會可以好自多天日月水火山石木\
    土金花草果叶葉树樹菜米茶豆瓜鱼魚鸟鳥猫貓狗犬马馬牛羊猪豬鸡雞鸭鴨兔虎熊虫蟲车車船机機飞飛电電\
    手头頭面眼口男女老红紅绿綠蓝藍黄黃白黑色正常异異良品合格缺陷坏壞新旧舊图圖片照像相数數据據集\
    训訓练練测測试試验驗证證类類别別分文件夹夾本样樣物动動植食蔬苹蘋香蕉橙桃梨病健康无無裂纹紋划\
    痕污点點伤傷其左右前后後高低开開关關内外表工零部号號标標清明实實真假成熟建筑路道海空雨雪晴云\
    纸紙布玻璃塑料垃圾";

#[derive(Clone, Copy)]
enum Script {
    /// One byte a letter. The alphabets of its languages are separated by spaces.
    Latin(&'static str),
    Cyrillic,
    /// Two bytes a character. The function gives the cost of a code.
    Wide(fn(u16, char) -> i64),
}

#[derive(Clone, Copy)]
enum Table {
    Dos(fn(&[u8]) -> Cow<'_, str>),
    Web(&'static Encoding),
}

#[derive(Clone, Copy)]
pub(in crate::formats) struct CodePage {
    pub(in crate::formats) name: &'static str,
    table: Table,
    script: Script,
}

/// Of equally good ones, the first wins.
fn pages() -> [CodePage; 10] {
    use Script::{Cyrillic, Latin, Wide};
    use Table::{Dos, Web};
    [
        ("code page 437", Dos(|name| CP437.decode(name)), Latin(WESTERN)),
        ("code page 850", Dos(|name| CP850.decode(name)), Latin(WESTERN)),
        ("code page 852", Dos(|name| CP852.decode(name)), Latin(CENTRAL)),
        ("code page 857", Dos(|name| CP857.decode_lossy(name)), Latin(TURKISH)),
        ("windows-1252", Web(WINDOWS_1252), Latin(WESTERN)),
        ("code page 866", Web(IBM866), Cyrillic),
        ("GBK", Web(GBK), Wide(simplified)),
        ("Shift JIS", Web(SHIFT_JIS), Wide(japanese)),
        ("Big5", Web(BIG5), Wide(traditional)),
        ("EUC-KR", Web(EUC_KR), Wide(korean)),
    ]
    .map(|(name, table, script)| CodePage { name, table, script })
}

/// Each standard has its common characters in one range of codes.
fn simplified(code: u16, letter: char) -> i64 {
    match code.to_be_bytes() {
        [0xb0..=0xd7, 0xa1..=0xfe] if CHINESE.contains(letter) => 62,
        [0xb0..=0xd7 | 0xa1 | 0xa3, 0xa1..=0xfe] => 82,
        [0xd8..=0xf7, 0xa1..=0xfe] => 110,
        _ => ODD,
    }
}

fn japanese(code: u16, letter: char) -> i64 {
    match code {
        0x889f..=0x9872 if CHINESE.contains(letter) => 62,
        0x829f..=0x8396 | 0x815b => 55,
        0x8140..=0x829a | 0x889f..=0x9872 => 80,
        0x989f..=0xeaa4 => 120,
        0xa6..=0xdf => 70,
        _ => ODD,
    }
}

fn traditional(code: u16, letter: char) -> i64 {
    match code {
        0xa440..=0xc67e if CHINESE.contains(letter) => 62,
        0xa140..=0xa17e | 0xa440..=0xc67e => 85,
        0xc940..=0xf9d5 => 120,
        _ => ODD,
    }
}

fn korean(code: u16, letter: char) -> i64 {
    match code.to_be_bytes() {
        _ if KOREAN.contains(letter) => 62,
        [0xb0..=0xc8, 0xa1..=0xfe] => 108,
        _ => ODD,
    }
}

/// The words of names that are not ASCII. No code page has these separators as the second byte of a letter.
#[derive(Default)]
pub(in crate::formats) struct Words(BTreeSet<Vec<u8>>);

impl Words {
    pub(in crate::formats) fn add(&mut self, name: &[u8]) {
        for word in name.split(|byte| *byte < 0x40).filter(|word| !word.is_ascii()) {
            if word.len() <= MAX_WORD && self.0.insert(word.to_vec()) && self.0.len() > MAX_WORDS {
                self.0.pop_last();
            }
        }
    }

    /// Whether most are UTF-8, which short words in a code page can be by chance.
    pub(in crate::formats) fn are_mostly_utf8(&self) -> bool {
        let valid = self.0.iter().filter(|word| std::str::from_utf8(word).is_ok()).count();
        valid > 4 * (self.0.len() - valid)
    }

    /// The likeliest code page, or one in which `known` names occur.
    pub(in crate::formats) fn code_page(&self, known: &[String]) -> CodePage {
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        for word in &self.0 {
            detector.feed(&[word, &b" "[..]].concat(), false);
        }
        let detected = detector.guess(None, Utf8Detection::Deny);
        let pages = pages();
        pages.into_iter().min_by_key(|page| self.cost(page, known, detected)).unwrap_or(pages[0])
    }

    fn cost(&self, page: &CodePage, known: &[String], detected: &Encoding) -> i64 {
        let texts: Vec<_> = self.0.iter().map(|word| page.decode(word)).collect();
        let hits = texts.iter().filter(|text| known.iter().any(|name| name == *text)).count();
        let has_vote = matches!((page.table, page.script), (Table::Web(encoding), Script::Wide(_)) if encoding == detected);
        page.cost(&texts)
            - USUAL * i64::from(matches!(page.script, Script::Latin(WESTERN)))
            - KNOWN * hits as i64
            - VOTE * i64::from(has_vote)
    }
}

impl CodePage {
    pub(in crate::formats) fn decode<'a>(&self, name: &'a [u8]) -> Cow<'a, str> {
        match self.table {
            Table::Dos(decode) => decode(name),
            Table::Web(encoding) => encoding.decode_without_bom_handling(name).0,
        }
    }

    fn cost(&self, words: &[Cow<'_, str>]) -> i64 {
        match self.script {
            Script::Latin(alphabets) => alphabets
                .split(' ')
                .map(|alphabet| self.cost_in(words, alphabet))
                .min()
                .unwrap_or_default(),
            Script::Cyrillic => self.cost_in(words, CYRILLIC),
            Script::Wide(_) => self.cost_in(words, ""),
        }
    }

    fn cost_in(&self, words: &[Cow<'_, str>], alphabet: &str) -> i64 {
        let mut cost = 0;
        for word in words {
            let mut before = ' ';
            for letter in word.chars() {
                cost += self.letter_cost(letter, alphabet)
                    + MISFIT * i64::from(self.is_misfit(before, letter));
                before = letter;
            }
        }
        cost
    }

    fn letter_cost(&self, letter: char, alphabet: &str) -> i64 {
        let rank =
            alphabet.chars().position(|known| known == letter || letter.to_lowercase().eq([known]));
        let capital = if letter.is_uppercase() { 8 } else { 0 };
        match (self.script, self.table) {
            _ if letter.is_ascii() => ASCII + rank.map_or(0, |_| RARE),
            _ if letter == char::REPLACEMENT_CHARACTER => KNOWN,
            (Script::Wide(cost), Table::Web(encoding)) => {
                let bytes = encoding.encode(letter.encode_utf8(&mut [0; 4])).0.into_owned();
                cost(
                    bytes.iter().take(2).fold(0, |code, byte| code << 8 | u16::from(*byte)),
                    letter,
                )
            }
            (Script::Cyrillic, _) if rank.is_some() => 35 + capital,
            // Explorer never writes this one, though some other programs do.
            (_, Table::Web(_)) if rank.is_some() => 42 + RARE + capital,
            _ if rank.is_some() => 38 + rank.unwrap_or_default() as i64 + capital,
            _ if letter.is_alphabetic() || "°№".contains(letter) => 90,
            _ => ODD,
        }
    }

    fn is_misfit(&self, before: char, letter: char) -> bool {
        let is_mixed = before.is_ascii() != letter.is_ascii();
        let are_letters = before.is_alphabetic() && letter.is_alphabetic();
        let is_ascii = before.is_ascii() && letter.is_ascii();
        let rises = !is_ascii && before.is_lowercase() && letter.is_uppercase();
        rises
            || (are_letters
                && match self.script {
                    // Accented letters seldom follow each other, so they cost about as much again.
                    Script::Latin(_) => !is_mixed && !is_ascii && !is_pair(before, letter),
                    Script::Cyrillic | Script::Wide(_) => is_mixed,
                })
    }
}

/// Accented letters that do stand side by side.
fn is_pair(before: char, letter: char) -> bool {
    const PAIRS: &str = "öß üß ää öö çã çõ ół żó łó ść łą ąż ęż óż ří íč áč éč ší čí \
                         ží íš ůž ůň ěž šť áš áž ář íř ğı ış üç üş çı şı ığ";
    PAIRS.split(' ').any(|pair| pair.chars().eq(before.to_lowercase().chain(letter.to_lowercase())))
}

#[cfg(test)]
mod tests {
    use yore::CodePage as Dos;

    use super::*;

    #[test]
    fn two_short_names_are_enough() {
        let web =
            |encoding: &'static Encoding| move |text: &str| encoding.encode(text).0.into_owned();
        let dos =
            |page: &'static dyn Dos| move |text: &str| page.encode(text).unwrap().into_owned();
        let mut wrong = Vec::new();
        let mut check = |encode: &dyn Fn(&str) -> Vec<u8>, sets: &str| {
            for names in sets.split(", ") {
                let mut words = Words::default();
                words.add(&encode(names));
                let read = words.code_page(&[]).decode(&encode(names)).into_owned();
                wrong.extend((read != names).then(|| format!("{names}: {read}")));
            }
        };
        check(
            &web(SHIFT_JIS),
            "表/表面/裏, 犬/猫, ねこ/いぬ, 良品/不良品, りんご/バナナ, 正常/異常, ソファ/机, 傷あり/OK, 桜/梅",
        );
        check(
            &web(GBK),
            "猫/狗, 苹果照片/香蕉照片, 合格/不合格, 正常/缺陷, 玫瑰/向日葵, 男/女, 苹果/香蕉, 好/坏, 白菜/萝卜, A类/B类",
        );
        check(
            &web(BIG5),
            "貓/狗, 蘋果/香蕉, 良品/瑕疵, 正常/異常, 汽車/機車, 蘋果照片/香蕉照片, 紅茶/綠茶",
        );
        check(
            &web(EUC_KR),
            "고양이/강아지, 사과/바나나, 정상/불량, 개/새, 장미/튤립, 남자/여자, 사과/배",
        );
        check(
            &web(IBM866),
            "кошка/собака, кот/пёс, красные яблоки/спелые груши, Брак/Норма, да/нет, розы/ромашки, КОШКИ/СОБАКИ",
        );
        check(
            &dos(&CP437),
            "Käfer/Vögel, groß/weiß, piña/limón, été/forêt, Äpfel/Birnen, café/thé, pêche/poire",
        );
        check(&dos(&CP850), "høne/ræv, maçã/pão, cão/gato, Água/Árvore, blåbær/rød, Øl/vin");
        check(
            &dos(&CP852),
            "kočka/kůň, żółw/wąż, jabłka/gruszki, růže/třešně, szőlő/körte, mačka/pas, žába/pták, koń/pies",
        );
        check(&dos(&CP857), "kuş/köpek/balık, ağaç/çiçek");
        assert_eq!(wrong, [""; 0]);
    }
}
