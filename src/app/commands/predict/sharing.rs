//! `predict --share-photos` and `--share-texts`: announces the job, and serves its helpers.

use std::{path::Path, sync::Arc};

use ffp2p_net::to_node_name;
use ffp2p_proto::BlobRef;

use crate::{
    app::{
        cli::PredictArgs,
        commands::shared::{
            access::{on_leaving_room, show_code},
            backbone::to_stderr,
            error::CommandError,
            signals::{self, Signals},
        },
        view,
    },
    env::Env,
    events::progress::Gauge,
    job::invite_helpers,
    model::{
        Model,
        bulk::{Session, is_repeatable},
    },
    node::{
        Announcement, NodeError,
        description::preparation::prediction_announcement,
        features::{PhotoOwner, ServedModel},
        joining::network::{Online, as_visitor},
        lifecycle::{lookout::Lookout, waiting::report_waits},
    },
    store::kept::catalogue::Catalogue,
    text::shown_path,
    train::prepare::fine_tuning::advice::leaving_note,
};

const PHOTO_FLAG: &str = "--share-photos";
const TEXT_FLAG: &str = "--share-texts";

/// The flag that shares this model's work. Rows of numbers take longer to send than to answer.
pub(super) fn flag_for(model: &Model) -> Option<&'static str> {
    let form = &model.spec.form;
    if form.table.is_empty() { Some(PHOTO_FLAG) } else { form.has_texts().then_some(TEXT_FLAG) }
}

pub(super) fn check(model: &Model, args: &PredictArgs) -> Result<(), CommandError> {
    let typed = if args.share_photos { PHOTO_FLAG } else { TEXT_FLAG };
    let pipe = args.files.iter().find(|path| !is_repeatable(path));
    let reason = match (flag_for(model), pipe) {
        (None, _) => "one machine is enough for rows of numbers; leave the flag out".to_owned(),
        (Some(flag), _) if flag != typed => format!("this model needs {flag} instead"),
        (_, Some(pipe)) => format!("{} can be read only once; save it as a file", shown_path(pipe)),
        _ if !args.files.iter().any(|path| path.exists()) => {
            format!("{} does not exist; check its name", shown_path(&args.files[0]))
        }
        // The answers of the first would be printed before the audits of the next.
        _ if args.share_texts && args.files.len() > 1 && args.out.is_none() => {
            "name one table or folder; for several text files, add --out".to_owned()
        }
        (Some(_), None) => return Ok(()),
    };
    Err(CommandError::Usage(format!("{typed}: {reason}")))
}

/// The name of the job, which differs from that of a training on the same files.
fn job_name(first: &Path) -> String {
    let path = std::path::absolute(first).unwrap_or_default();
    to_node_name(&format!("predict-{}", path.file_stem().unwrap_or_default().display()))
}

pub(super) struct Sharing {
    owner: Arc<PhotoOwner>,
    model: BlobRef,
    announcement: Announcement,
    runtime: Online,
    _signals: Signals,
}

impl Sharing {
    pub(super) fn start(
        model: &Model,
        args: &PredictArgs,
        gauge: Gauge,
    ) -> Result<Self, CommandError> {
        let env = Env::process();
        let signals = Signals::listen_as_node()?;
        let served = ServedModel::new(env, model).map_err(|error| {
            CommandError::Usage(format!("{error}, so it cannot be shared; leave that flag out"))
        })?;

        let mut network = args.network.node()?;
        network.name = args.node_name.clone().unwrap_or(network.name);
        show_code(&network.room, args.json)?;
        on_leaving_room(&network.room, || ());
        network.check().map_err(NodeError::from)?;
        let runtime = Online::start(env, &network)?;

        let exposure = if args.share_photos {
            leaving_note("model and the downscaled photos", "")
        } else {
            leaving_note("model and the texts", ", with any other columns that it reads")
        };
        let model = served.blob();
        let owner = Arc::new(
            invite_helpers(env, &network, exposure, args.audit, &mut to_stderr).with_model(served),
        );

        let name = args.name.clone().unwrap_or_else(|| job_name(&args.files[0]));
        let stamp = Catalogue::of(env).begin_prediction();
        let job = prediction_announcement(name);
        let lookout = runtime.block_on(Lookout::open(env, &as_visitor(network.clone())))?;
        runtime.spawn(report_waits(env.clone(), lookout, job.id, |text| view::remark(&text)));
        let announcement = runtime.block_on(async {
            Announcement::start(env, &network, job, Some(stamp), Some(Arc::clone(&owner)), gauge)
                .on_withdrawal(|| signals::exit())
        });
        Ok(Self { owner, model, announcement, runtime, _signals: signals })
    }

    pub(super) fn attach<'a>(&'a self, session: &mut Session<'a>) {
        session.set_team(self.owner.team(), self.model);
    }

    /// Lets the helpers go, and says who has computed what.
    pub(super) fn end(self) {
        self.owner.team().end();
        self.owner.report(&mut to_stderr);
        self.runtime.block_on(self.announcement.end());
    }
}
