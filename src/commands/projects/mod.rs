//! `ffp2p projects`: lists and changes the projects of `ffp2p open`.

use super::shared::error::CommandError;
use crate::{
    cli::{ProjectsArgs, ProjectsCommand as Command},
    commands::shared::{backbone::require_backbone, network::access::SECRET_VARIABLE},
    data::counted,
    model::quoted,
    project::{Project, Projects},
    text::{duration, shown, shown_path},
    view::line,
};

pub(super) fn run(args: ProjectsArgs) -> Result<(), CommandError> {
    let projects = Projects::of_user()?;
    let Some(command) = args.command else {
        list(&projects);
        return Ok(());
    };
    match command {
        Command::Show { project } => show(&projects.open(&project)?),
        Command::Add { project, sources, class } => {
            let existing = projects.open(&project);
            let is_new = existing.is_err();
            let project = existing.or_else(|_| projects.create(&project))?;
            let added = project.add(&sources, class.as_deref());
            if added.is_err() && is_new {
                projects.remove(&project)?;
            }
            added?.remarks.iter().for_each(|remark| line(remark));
            show(&project);
        }
        Command::Label { project, column } => projects.open(&project)?.set_label(&column)?,
        Command::Review { project } => review(&projects.open(&project)?)?,
        Command::Move { project, photo, class } => {
            projects.open(&project)?.move_photo(&photo, &class)?
        }
        Command::Rename { project, name, class } => {
            let project = projects.open(&project)?;
            let name = match class {
                Some(class) => project.rename_class(&class, &name)?,
                None => projects.rename(&project, &name)?.name().to_owned(),
            };
            line(&format!("renamed to {}", shown(&name)));
        }
        Command::Rm { project, class, photo } => {
            let project = projects.open(&project)?;
            match (class, photo) {
                (Some(class), _) => project.remove_class(&class)?,
                (_, Some(photo)) => project.remove_photo(&photo)?,
                (None, None) => projects.remove(&project)?,
            }
        }
        Command::Zip { project, out } => projects.open(&project)?.write_zip(&out)?,
    }
    Ok(())
}

fn list(projects: &Projects) {
    let all = projects.list();
    if all.is_empty() {
        line(&format!(
            "there is no project in {}; `ffp2p open` makes one",
            shown_path(projects.path())
        ));
    }
    for project in all {
        let classes = project.classes();
        let photos = counted(classes.iter().map(|class| class.photos.len()).sum(), "photo");
        let data = if project.has_table() {
            "a table".to_owned()
        } else {
            format!("{photos} in {}", counted(classes.len(), "class"))
        };
        let state = if project.model_path().exists() { "trained" } else { "not trained" };
        line(&format!(
            "{}  {data}, {state}, in {}",
            shown(project.name()),
            shown_path(project.path())
        ));
    }
}

fn show(project: &Project) {
    match project.table() {
        Some(table) => {
            line(&format!("columns: {}\n{}", shown(&table.columns.join(", ")), table.found))
        }
        None => project.classes().iter().for_each(|it| {
            line(&format!("{}: {}", shown(&it.name), counted(it.photos.len(), "photo")))
        }),
    }
    let seconds = match project.estimate() {
        Ok(seconds) => seconds,
        Err(error) => return line(&format!("before training: {error}")),
    };
    let out = ["--out".to_owned(), project.model_path().display().to_string()];
    let flags: Vec<_> =
        project.given(false).to_flags().iter().chain(&out).map(|it| quoted(it)).collect();
    let secret = project
        .secret()
        .map_or_else(String::new, |secret| format!("{SECRET_VARIABLE}={} ", quoted(&secret)));
    line(&format!("this trains it in about {}:", duration(seconds)));
    line(&shown(&format!("{secret}ffp2p join {}", flags.join(" "))));
}

fn review(project: &Project) -> Result<(), CommandError> {
    require_backbone(&project.model()?.spec, None)?;
    let (guesses, classes) = (project.review()?, project.classes());
    let photos =
        classes.iter().flat_map(|class| class.photos.iter().map(move |photo| (&class.name, photo)));
    let judged: Vec<_> =
        photos.filter_map(|(class, photo)| Some((class, photo, guesses.get(photo)?))).collect();
    let mut doubtful: Vec<_> =
        judged.iter().filter(|(class, _, guess)| guess.class != **class).collect();
    doubtful.sort_by(|a, b| b.2.probability.total_cmp(&a.2.probability));
    for (class, photo, guess) in &doubtful {
        line(&shown(&format!(
            "{photo} is in {class}, but looks like {} ({:.0} %)",
            guess.class,
            100.0 * guess.probability
        )));
    }
    line(&format!(
        "{} of {} agree with their class",
        judged.len() - doubtful.len(),
        counted(judged.len(), "photo")
    ));
    Ok(())
}
