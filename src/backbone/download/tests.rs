//! Downloads from a scripted server on this machine.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::PathBuf,
    sync::mpsc::{Receiver, sync_channel},
};

use ffp2p_proto::{BlobRef, Hash};

use super::{
    encoder::partial_key,
    environment::Environment,
    failure::Progress,
    transfer::{MAX_REQUESTS, MAX_RETRIES, PartialFile, path_for},
    *,
};
use crate::{
    backbone::HubFile,
    env::{Cancelled, Env},
    spec::HubName,
    system::control::JobControl,
};

const SIZE: usize = 1000;

fn content() -> Vec<u8> {
    (0..SIZE).map(|at| (at % 251) as u8).collect()
}

fn file() -> HubFile {
    let blob = BlobRef { hash: Hash::of(&content()), size: SIZE as u64 };
    HubFile { title: "", licence: "", repository: "a/b", revision: "c0ffee", name: "w", blob }
}

/// What the server does with a request.
#[derive(Clone)]
enum Reply {
    /// Sends the requested range, and hangs up after this many bytes.
    Range(usize),
    /// Sends the requested range, and falls silent after this many bytes.
    Stall(usize),
    /// Sends the file from its start, and hangs up after this many bytes.
    Whole(usize),
    /// Sends a status, with any headers.
    Status(String),
    Other(Vec<u8>),
    /// Acts as a SOCKS proxy, and then as the server behind it.
    Socks,
}

fn status(text: &str) -> Reply {
    Reply::Status(text.to_owned())
}

fn read_head(stream: &TcpStream) -> String {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.take_while(|line| !line.is_empty()).map(|line| line.to_lowercase() + "\n").collect()
}

/// Opens a SOCKS tunnel, and returns the name of its target.
fn tunnel(mut stream: &TcpStream) -> String {
    let mut writer = stream;
    let mut read = |count: u8| {
        let mut bytes = vec![0; count.into()];
        stream.read_exact(&mut bytes).unwrap();
        bytes
    };
    let methods = read(2)[1];
    read(methods);
    writer.write_all(&[5, 0]).unwrap();
    let length = read(5)[4];
    let name = String::from_utf8(read(length)).unwrap();
    read(2);
    writer.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).unwrap();
    name
}

fn response(head: &str, reply: &Reply) -> Vec<u8> {
    let asked = head.lines().find_map(|line| line.strip_prefix("range: bytes=")?.strip_suffix('-'));
    let start = asked.map_or(0, |number| number.parse().unwrap());
    let partial = format!("206 Part\r\ncontent-range: bytes {start}-{}/{SIZE}", SIZE - 1);
    let (status, body, sent) = match reply {
        Reply::Range(sent) | Reply::Stall(sent) => (&*partial, content().split_off(start), *sent),
        Reply::Whole(sent) => ("200 OK", content(), *sent),
        Reply::Status(status) => (&**status, Vec::new(), 0),
        Reply::Other(body) => ("200 OK", body.clone(), SIZE),
        Reply::Socks => ("200 OK", content(), SIZE),
    };
    let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", body.len());
    [head.as_bytes(), &body[..sent.min(body.len())]].concat()
}

/// The address of a server that gives these replies in turn, and the requests that it gets.
fn serve(replies: impl IntoIterator<Item = Reply>) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let replies = Vec::from_iter(replies);
    let (sender, requests) = sync_channel(replies.len());
    std::thread::spawn(move || {
        for reply in replies {
            let mut stream = listener.accept().unwrap().0;
            let is_proxy = matches!(reply, Reply::Socks);
            let target = if is_proxy { tunnel(&stream) } else { String::new() };
            let head = read_head(&stream);
            let _ = sender.send(target + &head);
            let _ = stream.write_all(&response(&head, &reply));
            if matches!(reply, Reply::Stall(_)) {
                read_head(&stream);
            }
        }
    });
    (format!("http://{address}"), requests)
}

fn hub_with(variables: &[(&str, &str)]) -> Hub {
    Hub {
        env: Env::process().clone(),
        environment: Environment::of(variables),
        sleep: |env, _| env.check(),
    }
}

fn recorder(all: &mut Vec<Progress>) -> impl FnMut(Progress) -> Result<(), Cancelled> {
    |progress| {
        all.push(progress);
        Ok(())
    }
}

/// A machine with an empty cache.
struct Machine {
    target: PathBuf,
    progress: Vec<Progress>,
    _folder: tempfile::TempDir,
}

impl Machine {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self { target: folder.path().join("w"), progress: Vec::new(), _folder: folder }
    }

    /// Checks that success means the right file and nothing else, and failure no file.
    fn download_with(&mut self, variables: &[(&str, &str)]) -> Result<(), String> {
        let hub = hub_with(variables);
        let keep = |bytes: &[u8]| fs::write(&self.target, bytes);
        let result =
            hub.download_to(&file(), &self.target, keep, &mut recorder(&mut self.progress));
        assert_eq!(fs::read(&self.target).ok(), result.is_ok().then(content));
        result.map_err(|error| error.to_string())
    }

    /// The outcome, and the requests.
    fn download(
        &mut self,
        replies: impl IntoIterator<Item = Reply>,
    ) -> (Result<(), String>, Vec<String>) {
        let (endpoint, requests) = serve(replies);
        let result = self.download_with(&[("HF_ENDPOINT", &endpoint), ("HF_TOKEN", "key")]);
        (result, requests.try_iter().collect())
    }

    /// Why a repository with these replies is refused.
    fn refusal(&mut self, replies: impl IntoIterator<Item = Reply>) -> String {
        let (endpoint, _) = serve(replies);
        let hub = hub_with(&[("HF_ENDPOINT", &endpoint)]);
        let name = HubName::parse("a/b").unwrap();
        let watch = &mut recorder(&mut self.progress);
        EncoderDownload::prepare(&hub, &name, None, watch).err().unwrap().to_string()
    }

    fn waits(&self) -> Vec<u64> {
        let wait = |progress: &Progress| {
            if let Progress::Retry { wait, .. } = progress { Some(wait.as_secs()) } else { None }
        };
        self.progress.iter().filter_map(wait).collect()
    }
}

#[test]
fn a_broken_or_stalled_download_resumes() {
    let (endpoint, requests) = serve([Reply::Whole(300), Reply::Stall(600), Reply::Range(SIZE)]);
    let mut machine = Machine::new();
    machine.download_with(&[("HF_ENDPOINT", &endpoint), ("HF_HUB_DOWNLOAD_TIMEOUT", "2")]).unwrap();
    let requests: Vec<_> = requests.iter().collect();
    assert!(
        requests[0].starts_with("get /a/b/resolve/c0ffee/w ") && !requests[0].contains("range")
    );
    assert!(requests[1].contains("bytes=300-") && requests[2].contains("bytes=900-"));
    assert!(format!("{:?}", machine.progress).contains("timeout"), "{:?}", machine.progress);
    assert_eq!(machine.progress.last(), Some(&Progress::Received(1000)));
    assert!(!path_for(&machine.target).exists());
}

#[test]
fn the_next_command_goes_on_even_if_the_server_ignores_ranges() {
    for last in [Reply::Range(SIZE), Reply::Whole(SIZE)] {
        let mut machine = Machine::new();
        assert!(machine.download([Reply::Whole(400)]).0.is_err());
        let (result, requests) = machine.download([Reply::Whole(100), last]);
        assert!(result.is_ok() && requests[1].contains("bytes=400-"), "{result:?}");
        assert!(machine.progress.contains(&Progress::Begun { kept: 400 }));
    }
}

#[test]
fn wrong_bytes_on_disk_are_replaced() {
    let whole = Reply::Whole(SIZE);
    for (left, replies) in [
        (500, vec![Reply::Range(SIZE), whole.clone()]),
        (500, vec![status("416 No"), whole.clone()]),
        (500, vec![status("206 Part\r\ncontent-range: bytes 700-999/1000"), whole.clone()]),
        (2 * SIZE, vec![whole.clone()]),
    ] {
        let mut machine = Machine::new();
        fs::write(path_for(&machine.target), vec![7; left]).unwrap();
        assert_eq!(machine.download(replies).0, Ok(()));
    }
}

#[test]
fn another_file_is_refused_and_not_kept() {
    for body in [vec![7; SIZE], vec![7; 5]] {
        let mut machine = Machine::new();
        assert_eq!(machine.download([Reply::Other(body)]).0.unwrap_err(), "it sent another file");
        assert!(!path_for(&machine.target).exists());
    }
}

#[test]
fn retries_wait_as_asked_and_are_bounded() {
    let mut machine = Machine::new();
    let busy = [status("429 Busy\r\nretry-after: 20"), status("502 Down"), Reply::Whole(SIZE)];
    assert_eq!((machine.download(busy).0, machine.waits()), (Ok(()), vec![20, 2]));

    let mut machine = Machine::new();
    let (result, requests) = machine.download(vec![status("503 Down"); 9]);
    assert!(result.unwrap_err().contains("status 503"));
    assert_eq!((requests.len() as u32, machine.waits()), (MAX_RETRIES + 1, vec![1, 2, 4, 8, 16]));

    let (result, requests) = Machine::new().download(vec![Reply::Range(1); SIZE]);
    assert_eq!((result.is_ok(), requests.len() as u32), (false, MAX_REQUESTS));
    let (result, _) = Machine::new().download([status("429 Busy\r\nretry-after: 3600")]);
    assert!(result.unwrap_err().contains("asks to wait 60 min; HF_TOKEN"));
    let (result, _) = Machine::new().download(vec![status("302 Again\r\nlocation: w"); 20]);
    assert!(result.unwrap_err().contains("redirects"));
}

#[test]
fn a_mirror_without_the_revision_is_asked_for_main() {
    let (result, requests) = Machine::new().download([status("404 No"), Reply::Whole(SIZE)]);
    assert!(result.is_ok() && requests[1].starts_with("get /a/b/resolve/main/w "));
    let (result, requests) = Machine::new().download(vec![status("404 No"); 3]);
    assert!(result.unwrap_err().contains("status 404") && requests.len() == 2);
}

#[test]
fn the_token_stays_with_the_endpoint() {
    let (storage, stored) = serve([Reply::Whole(10), Reply::Range(SIZE)]);
    let away = status(&format!("302 Found\r\nlocation: {storage}/blob"));
    let replies = [status("307 Here\r\nlocation: ../moved"), away.clone(), away];
    let (result, requests) = Machine::new().download(replies);
    assert!(result.is_ok() && requests[1].starts_with("get /a/b/resolve/moved "), "{result:?}");
    assert!(requests.iter().all(|request| request.contains("authorization: bearer key")));
    let stored: String = stored.iter().collect();
    assert!(stored.contains("bytes=10-") && !stored.contains("key"), "{stored}");
}

#[test]
fn a_rejected_token_is_left_out() {
    let (result, requests) = Machine::new().download([status("401 No"), Reply::Whole(SIZE)]);
    assert!(result.is_ok() && !requests[1].contains("authorization"));
    let (result, _) = Machine::new().download(vec![status("401 No"); 2]);
    assert!(result.unwrap_err().contains("HF_TOKEN"));
}

#[test]
fn proxies_get_the_name_of_the_endpoint() {
    for (reply, scheme, start) in [
        (Reply::Whole(SIZE), "http", "get http://localhost:1/a/b/"),
        (Reply::Socks, "socks5", "localhostget /a/b/"),
    ] {
        let (proxy, requests) = serve([reply]);
        let proxy = proxy.replace("http", scheme);
        let variables = [("HF_ENDPOINT", "http://localhost:1"), ("all_proxy", &proxy)];
        Machine::new().download_with(&variables).unwrap();
        let request = requests.recv().unwrap();
        assert!(request.starts_with(start), "{request}");
    }
}

#[test]
fn a_second_process_waits_for_the_first_but_not_for_ever() {
    let mut machine = Machine::new();
    let (endpoint, requests) = serve([Reply::Whole(SIZE)]);
    let hub = hub_with(&[("HF_ENDPOINT", &endpoint)]);
    let mut first = PartialFile::claim(&hub, &machine.target, &mut |_| Ok(())).ok();
    let mut finish_first = |progress| {
        assert_eq!(progress, Progress::OtherProcess);
        fs::write(&machine.target, content()).unwrap();
        first.take();
        Ok(())
    };
    hub.download_to(&file(), &machine.target, |_| Ok(()), &mut finish_first).unwrap();
    assert!(first.is_none() && requests.try_recv().is_err());

    fs::remove_file(&machine.target).unwrap();
    let _suspended = PartialFile::claim(&hub, &machine.target, &mut |_| Ok(())).unwrap();
    machine.download_with(&[("HF_ENDPOINT", &endpoint)]).unwrap();
    assert_eq!(machine.progress[0], Progress::OtherProcess);
}

#[test]
fn a_cancelled_download_keeps_its_bytes_and_is_not_retried() {
    // The callback notices the cancellation, or else the pause before the next request does.
    for answer in [Err(Cancelled), Ok(())] {
        let (endpoint, requests) = serve([Reply::Range(400), Reply::Range(SIZE)]);
        let control = JobControl::new();
        let env = Env::for_job(None, None, &control).interruptible();
        let hub = Hub { env, ..hub_with(&[("HF_ENDPOINT", &endpoint)]) };
        let mut cancel = |progress| {
            if progress != Progress::Received(400) {
                return Ok(());
            }
            control.cancel();
            answer
        };

        let machine = Machine::new();
        let error = hub.download_to(&file(), &machine.target, |_| Ok(()), &mut cancel).unwrap_err();
        assert!(matches!(error.into(), FetchError::Cancelled(_)));
        assert_eq!(fs::read(path_for(&machine.target)).unwrap(), content()[..400]);
        assert_eq!(requests.try_iter().count(), 1);
    }
}

#[test]
fn partial_files_keep_their_keys() {
    assert_eq!(partial_key("a/b", Some("0f"), &(8..20)), r#"a/b Some("0f") 8..20"#);
    assert_eq!(partial_key("a/b", None, &(0..20)), "a/b None 0..20");
}

#[test]
fn the_clients_cache_counts_only_with_the_right_hash() {
    let folder = tempfile::tempdir().unwrap();
    let hub = hub_with(&[("HF_HOME", folder.path().to_str().unwrap())]);
    for (revision, bytes, is_found) in [("old", vec![7; SIZE], false), ("new", content(), true)] {
        let snapshot = folder.path().join("hub/models--a--b/snapshots").join(revision);
        fs::create_dir_all(&snapshot).unwrap();
        fs::write(snapshot.join("w"), bytes).unwrap();
        assert_eq!(hub.cached_by_client(&file()).is_some(), is_found);
    }
}

#[test]
fn a_file_that_exceeds_the_disk_is_not_begun() {
    let size = 1 << 60;
    let (endpoint, _) = serve([status(&format!("206 Part\r\ncontent-range: bytes 0-9/{size}"))]);
    let hub = hub_with(&[("HF_ENDPOINT", &endpoint)]);
    let huge = HubFile { blob: BlobRef { size, ..file().blob }, ..file() };
    let machine = Machine::new();
    let error = hub.download_to(&huge, &machine.target, |_| Ok(()), &mut |_| Ok(())).unwrap_err();
    assert!(matches!(error.into(), FetchError::Shortage(why) if why.contains("can spare")));
    assert!(!path_for(&machine.target).exists());
}

#[test]
fn the_configuration_reports_its_waits_and_a_login_page() {
    let mut machine = Machine::new();
    let page = Reply::Other(b"\n<!DOCTYPE html>".to_vec());
    assert!(machine.refusal([status("429 Busy\r\nretry-after: 25"), page]).contains("sign in"));
    assert_eq!(machine.waits(), [25]);
}

#[test]
fn a_missing_file_is_told_from_a_missing_repository() {
    for (code, words) in [("EntryNotFound", "has no config.json"), ("RepoNotFound", "the name")] {
        let refusal = Machine::new().refusal([status(&format!("404 No\r\nx-error-code: {code}"))]);
        assert!(refusal.contains(words), "{refusal}");
    }
}
