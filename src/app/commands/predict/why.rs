//! `predict --why`: a picture of the parts of a photo that counted, and the training photos that resemble it.

use std::path::Path;

use super::answers::Answers;
use crate::{
    app::{
        cli::PredictArgs,
        commands::shared::{
            checks::{check_file_of_type, save_report},
            error::CommandError,
        },
        view,
    },
    data::{Reading, Source},
    env::Env,
    model::{Explanation, Model, bulk::read_photo, report::mistakes::PhotoPaths},
    system::pool::Pool,
    text::shown_path,
    train::prepare,
};

pub(super) fn explain(
    model: &Model,
    args: &PredictArgs,
    picture: &Path,
    pool: &Pool,
    answers: &mut Answers,
) -> Result<(), CommandError> {
    let refusal = |reason| CommandError::Usage(format!("--why {}: {reason}", shown_path(picture)));
    let photo = match &args.files[..] {
        _ if !model.spec.form.table.is_empty() => {
            return Err(refusal(
                "only photos are explained; `ffp2p eval` shows which columns count",
            ));
        }
        [photo] if !photo.is_dir() => photo,
        _ => return Err(refusal("it explains one answer; name one photo")),
    };
    check_file_of_type("--why", picture, "png")?;
    let name = shown_path(photo);
    let file =
        read_photo(photo).map_err(|error| CommandError::Usage(format!("{name}: {error}")))?;
    let explanation = model
        .explain(&name, &file, pool)
        .map_err(|error| CommandError::Usage(error.to_string()))?;
    answers.print_photo(&name, explanation.prediction());
    save_report(picture, explanation.picture())?;
    view::remark(&format!("{}: {}", shown_path(picture), explanation.caption()));
    args.data.as_deref().map_or(Ok(()), |data| name_nearest(model, &explanation, &data.parse()?))
}

fn name_nearest(
    model: &Model,
    explanation: &Explanation,
    source: &Source,
) -> Result<(), CommandError> {
    let Some(spec) = model.quick_spec() else {
        view::remark("only a quick model can name similar photos; --data is not used");
        return Ok(());
    };
    let data =
        prepare::read_for(Env::process(), &spec, source, Reading::default(), &mut |_: &_| ())?;
    let paths = PhotoPaths::of(source);
    for sample in explanation.nearest(&data, Explanation::NEAREST) {
        let class = &data.names()[usize::from(data.train_split().labels()[sample])];
        if let Some(path) = data.files().get(sample).and_then(|file| paths.find(file, &[class])) {
            view::remark(&format!("it resembles {path} ({class})"));
        }
    }
    Ok(())
}
