//! `ffp2p projects`: lists and changes the projects of `ffp2p open`.

use super::shared::{
    backbone::require_backbone,
    error::CommandError,
    named_files::{NamedFiles, Reads},
};
use crate::{
    app::{
        child_process::SECRET_VARIABLE,
        cli::{ProjectsArgs, ProjectsCommand as Command},
        view::line,
    },
    data::counted,
    model::quoted,
    project::{Project, Projects, Step, UNDO_DAYS},
    text::{duration, shown, shown_path},
};

const CHANGED: &str =
    "changed since training: the model knows only the earlier examples; train again";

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
                projects.discard_empty(&project);
            }
            for remark in added?.remarks {
                line(&remark);
            }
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
            line(&format!(
                "deleted; `ffp2p projects undo` brings it back within {UNDO_DAYS} days, and `ffp2p projects purge` deletes it for good"
            ));
        }
        Command::Zip { project, out } => {
            let project = projects.open(&project)?;
            let files = NamedFiles::default().reads("the project", [project.path()], Reads::All);
            files.writes("zip", [&out]).check()?;
            project.write_zip(&out)?;
        }
        Command::Undo { project } => undo(&projects, project.as_deref())?,
        Command::Purge { project } => purge(&projects, project.as_deref())?,
    }
    Ok(())
}

/// The steps of the projects of this name, or of all, each with its project unless it deleted that.
fn steps(
    projects: &Projects,
    name: Option<&str>,
) -> Result<Vec<(Step, Option<Project>)>, CommandError> {
    let mut deleted = projects.steps();
    deleted.retain(|step| name.is_none() || step.deleted_project() == name);
    let present = match name.map(|name| projects.open(name)) {
        None => projects.list(),
        Some(Err(error)) if deleted.is_empty() => return Err(error.into()),
        Some(project) => project.into_iter().collect(),
    };
    let own = present
        .iter()
        .flat_map(|project| project.steps().into_iter().map(|step| (step, Some(project.clone()))));
    Ok(own.chain(deleted.into_iter().map(|step| (step, None))).collect())
}

fn undo(projects: &Projects, name: Option<&str>) -> Result<(), CommandError> {
    let latest = steps(projects, name)?.into_iter().max_by_key(|(step, _)| step.id());
    let (step, project) = match latest {
        None => return Err(CommandError::Usage("there is nothing to undo".to_owned())),
        Some((_, Some(project))) => (project.undo()?, project),
        Some((step, None)) => (step.clone(), projects.undo(&step)?),
    };
    line(&format!("undone in {}: {}", shown(project.name()), step.in_words()));
    Ok(())
}

fn purge(projects: &Projects, name: Option<&str>) -> Result<(), CommandError> {
    let steps = steps(projects, name)?;
    match name {
        None => projects.purge()?,
        Some(_) => {
            let mut deletions = steps.iter().filter(|(_, project)| project.is_none());
            deletions.try_for_each(|(step, _)| step.purge())?;
        }
    }
    let mut named = projects
        .list()
        .into_iter()
        .filter(|project| name.is_none_or(|name| project.name() == name));
    named.try_for_each(|project| project.purge())?;
    line(&format!("{} can no longer be undone", counted(steps.len(), "change")));
    Ok(())
}

fn is_changed(project: &Project) -> bool {
    project.trained().is_ok_and(|trained| trained.is_changed())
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
        let state = match project.model_path().exists() {
            true if is_changed(&project) => "trained, changed since training",
            true => "trained",
            false => "not trained",
        };
        line(&format!(
            "{}  {data}, {state}, in {}",
            shown(project.name()),
            shown_path(project.path())
        ));
    }
    for step in projects.steps() {
        let days = counted(step.days_left() as usize, "day");
        line(&format!("kept for `ffp2p projects undo`, for {days}: {}", step.in_words()));
    }
}

fn show(project: &Project) {
    match project.table() {
        Some(table) => {
            let columns = Vec::from_iter(table.columns.iter().map(|name| {
                let mark = if table.ignored.contains(name) { " (left out)" } else { "" };
                format!("{name}{mark}")
            }));
            line(&format!("columns: {}\n{}", shown(&columns.join(", ")), table.found))
        }
        None => {
            for class in project.classes() {
                line(&format!("{}: {}", shown(&class.name), counted(class.photos.len(), "photo")));
            }
        }
    }
    if is_changed(project) {
        line(CHANGED);
    }
    let seconds = match project.estimate() {
        Ok(seconds) => seconds,
        Err(error) => return line(&format!("before training: {error}")),
    };
    let out = ["--out".to_owned(), project.model_path().display().to_string()];
    let flags: Vec<_> =
        project.given(false).to_flags().iter().chain(&out).map(|flag| quoted(flag)).collect();
    let (secret, flag, audience) = match project.secret() {
        // Its shells have no way to set a variable for one command.
        Some(secret) if cfg!(windows) => {
            (String::new(), "--secret ", format!("those who type the secret {}", shown(&secret)))
        }
        Some(secret) => (
            format!("{SECRET_VARIABLE}={} ", quoted(&secret)),
            "",
            "those who have the secret".to_owned(),
        ),
        None => (String::new(), "", "this machine's room".to_owned()),
    };
    line(&format!(
        "`join` shares the data and the model with {audience}; `train` in its place does not"
    ));
    line(&format!("this trains it in about {}:", duration(seconds)));
    line(&shown(&format!("{secret}ffp2p join {flag}{}", flags.join(" "))));
}

fn review(project: &Project) -> Result<(), CommandError> {
    let trained = project.trained()?;
    require_backbone(trained.model(), None)?;
    let guesses = project.review()?;
    let classes = project.classes();
    let ids = trained.class_ids();
    let photos =
        classes.iter().flat_map(|class| class.photos.iter().map(move |photo| (class, photo)));
    // A photo that was moved or deleted since has been dealt with.
    let mut doubtful: Vec<_> = photos
        .filter_map(|(class, photo)| {
            let guess = guesses.get(photo).filter(|guess| guess.label != guess.truth)?;
            (ids.get(guess.truth) == Some(&class.id)).then_some((&class.name, photo, guess))
        })
        .collect();
    doubtful.sort_by(|(.., one), (.., other)| other.probability.total_cmp(&one.probability));
    for (class, photo, guess) in &doubtful {
        line(&shown(&format!(
            "{photo} is in {class}, but looks like {} ({:.0} %)",
            guess.class,
            100.0 * guess.probability
        )));
    }
    let right = guesses.values().filter(|guess| guess.label == guess.truth).count();
    let all = counted(guesses.len(), "photo");
    if !trained.is_changed() {
        let history = project.history();
        if history.len() > 1 {
            let scores: Vec<_> =
                history.iter().map(|past| format!("{:.1} %", past.percent())).collect();
            line(&format!("from training to training: {}", scores.join(", ")));
        }
        line(&format!("{right} of {all} agree with their class"));
        return Ok(());
    }
    if !guesses.is_empty() {
        line(&format!("{right} of {all} agreed with their class when it was trained"));
    }
    line(CHANGED);
    Ok(())
}
