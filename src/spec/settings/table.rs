//! The table of settings.
//!
//! Each row gives a method of the builder, a flag, a TOML key, the way back from a spec to flags, and a
//! line of `docs/generated/FLAGS.md`. To update that page, run
//! `FFP2P_REWRITE=1 cargo test --workspace --lib settings_page`.
//!
//! ```text
//! /// The help, in one line.
//! /// Further lines are notes, which `-h` leaves out.
//! name(PLACEHOLDER): type = default => field, rule: "text", inherited: true, pixels: |value| test;
//! ```
//!
//! - The placeholder `NAME` marks an enum, whose values are its serde names. `BOOL` marks a switch.
//! - `rule` describes a default that depends on other settings or on the data. `defaults.rs` computes it.
//! - `inherited` settings come from the model that `--init` names.
//! - `pixels` picks the values that need pixels. With them photos get no features, and `--features` is refused.
//! - A row needs a `default` or a `rule`.

/// Passes the table to the macro `$consumer`, which needs `ff` and `spec` in scope.
macro_rules! settings_table {
    ($consumer:ident) => {
        $crate::spec::first_settings! { $consumer;
            "Labels" {
                /// The column that has the labels.
                /// Of a table, or of the list of labels beside photos. Repeat it for several labels in columns of 0 and 1.
                target(COLUMN): String, rule: "detected";
                /// Predict one class, any number of labels, or a number.
                task(NAME): spec::Task, rule: "regression for a quantity, otherwise classification", inherited: true;
                /// The columns of 0 and 1 that hold several labels, as a repeated `--target` names them.
                label_columns(COLUMNS): Vec<String>, rule: "none";
            }
            "Columns" {
                /// Read these columns as categories, even if they hold numbers such as postcodes.
                /// Separate their names with commas, or repeat the flag.
                categorical(COLUMNS): Vec<String>, rule: "those of words, and those that the file declares";

                /// Read these columns as measurements, even if they look like row numbers, ids or codes.
                /// For the target, it says that a number such as -999 is real. `*` keeps every input that has only numbers.
                numeric(COLUMNS): Vec<String>, rule: "those of numbers, unless they are named like an id or count the rows";

                /// Values that mean "missing", such as `-999`, or `price=0` for one column.
                /// Repeat the flag, or separate them with commas; between digits, a comma also needs a space. A row whose target is
                /// missing is left out. `tags=` says that an empty cell of labels is missing.
                missing(VALUES): Vec<String>, rule: "empty cells, `NA`, `null` and the like";

                /// What stands between the labels in a cell, such as `;` or `' and '`.
                /// `\n` is a line break. With `none`, a cell is one label.
                label_separator(TEXT): String, rule: "detected";

                /// The column of dates or numbers that orders the rows in time.
                /// The latest rows are then the test split, and trials are validated on rows that are later than those they learn.
                /// With `none`, rows are held out at random.
                time_column(COLUMN): String, rule: "one by which neighbours have nearly the same target";

                /// The decimal mark in numbers such as `1.250`, where no cell of their column decides.
                decimal(NAME): spec::DecimalMark, rule: "that of the other columns; beside a currency, three digits are usually thousands";
            }
            "Unusual data" {
                /// Train on only N of the training samples, of each class its share.
                /// The test split stays whole. All files are still read, and trials draw on the whole training split.
                limit(N): u32, rule: "all";

                /// Train on all classes equally often, however many samples they have.
                /// The model then finds more of a rare class, and raises more false alarms.
                balance(BOOL): bool, rule: "false";

                /// Let rare classes count as much as common ones, by logit adjustment.
                /// On photos it finds more of them than `--balance`. Needs the softmax objective.
                adjust_logits(BOOL): bool, rule: "true for photos with rare classes", inherited: true;

                /// Leave out these columns of a table.
                /// Separate their names with commas, or repeat the flag. `%2C` stands for a comma within a name.
                ignore(COLUMNS): Vec<String>, rule: "none";

                /// Read exactly these columns of a table as free text.
                /// At most four. `--features none` reads none.
                text(COLUMNS): Vec<String>, rule: "those that look like it, unless --layers begins with the width of the others";

                /// What gives photos their labels, where that is ambiguous.
                /// `inner-folders` are those within folds or patients, as in `patient_7/benign/`.
                labels(NAME): spec::LabelSource, rule: "the folders, else a list, else the names";

                /// Keep the samples of one patient or subject on one side of every split.
                /// A column of the table or of the list of labels; `folder` for the folders within a class; `name` for the start
                /// of the file names; `neighbours` for blocks of consecutive rows; or `none`.
                group_by(SOURCE): spec::GroupBy, rule: "what is named like `patient_7`";

                /// How to read dates such as `03/04/2024`, where no cell of their column decides.
                date_order(NAME): spec::DateOrder, rule: "the month first with slashes, else the day";

                /// Use the central square of each photo; `false` squeezes the whole photo into the square.
                /// `false` needs features or `--tune`.
                crop(BOOL): bool, rule: "true, unless many photos are oblong", inherited: true;

                /// Resolution in pixels at which the transformer sees photos.
                /// A multiple of its patch size, up to 448. `--tune` uses at least this resolution, unless `--image-size` is given.
                resolution(N): usize, rule: "that of a network from the hub; otherwise by the photos, or by a trial";

                /// Start the layer on features from a linear probe, whose blocks are weighed by cross-validation.
                /// With `false` it starts from random weights. The weights of `--init` take precedence.
                probe_init(BOOL): bool, rule: "true for up to 24,000 training photos (3,000 with rare classes), unless the layer or its optimiser is given";

                /// Make that probe the mean of this many fits, from 1 to 8. Each has up to 3,000 samples of its own.
                probe_fits(N): usize, rule: "enough for all training photos; 1 with rare classes";
            }
            "Variants of Forward-Forward" {
                /// A layer's goodness: the sum of its squared outputs, or of its outputs.
                /// Needs the goodness objective, whose outputs are normalised by the same measure, or `--goodness-head`.
                goodness(NAME): ff::Goodness, rule: "squares", inherited: true;

                /// Push the goodness across a threshold (`hinton`), or positive above negative goodness (`symba`).
                /// Needs the goodness objective.
                loss(NAME): ff::GoodnessLoss, rule: "hinton", inherited: true;

                /// Mean goodness of a unit that divides positive from negative samples.
                /// Needs `--loss hinton`. Above 0, up to 1,000.
                threshold(X): f32, rule: "1", inherited: true;

                /// Learn from samples with wrong labels, or without labels from hybrids of two images.
                /// Needs the goodness objective. With `hybrids`, only the heads see a label.
                negative_data(NAME): ff::NegativeData, rule: "wrong-labels", inherited: true,
                    pixels: |kind| *kind != ff::NegativeData::WrongLabels;

                /// Let convolutions learn from goodness: each class owns a group of channels, whose goodness is its logit.
                /// The heads then have no weights. Needs the softmax objective.
                goodness_head(BOOL): bool, rule: "false", inherited: true, pixels: |on| *on;

                /// Factor from goodness to logits, which is SymBa's alpha; a larger one is content with a smaller margin.
                /// Needs `--loss symba` or `--goodness-head`. Above 0, up to 1,000.
                goodness_scale(X): f32, rule: "4", inherited: true;
            }
            "Fine-tuning" {
                /// Fine-tune a pretrained network on the photos, with LoRA.
                /// It takes minutes, and several machines share the work. They receive downscaled photos.
                tune(BOOL): bool, rule: "false", inherited: true;

                /// Weigh the tuned model against the quick one, and take their mean.
                /// With `false`, the result is always the tuned model, and classes get no validation set.
                compare(BOOL): bool, rule: "true";

                /// Store and send the photos of a tuning as JPEG, in about a sixth of the bytes, and compute features from such files.
                /// New federated runs never do. With `--init`, a tuning does so only if its model did, and features stay as in the model.
                jpeg_photos(BOOL): bool, rule: "true from 96 pixels, except for grey sets and drawings";
            }
            "Speed" {
                /// Precision of the layers' matrix products in training; `i8` is int8 quantization.
                /// `i8` is faster than `f32` for convolutions and wide dense layers. The model has floats either way.
                products(NAME): ff::Precision, rule: "i8 for convolutions and `--recipe paper`; f32 for other dense networks, and with `--recipe none`";

                /// Send a summary of Adam's moments with each change, which cuts the traffic by more than half.
                /// Needs `--optimizer adam`, and `--delta u8` or `u4`.
                factored_moments(BOOL): bool, rule: "false";

                /// Begin with a chapter of N steps, so that machines check each other sooner.
                /// Further short chapters end after 2N steps, 4N, and so on. At least the branches, and at most half a chapter.
                first_chapter_steps(N): u64, rule: "as the other chapters";

                /// Use adaptive negatives that are N chapters older, so that N more machines can train at once.
                /// They always lag by one chapter for each layer. At most 32.
                extra_lag(N): u16, rule: "0; 6 or 12 with `--recipe paper`";
            }
        }
    };
}

/// Passes the rows for data, network and training to `$consumer`, and then the `$later` ones.
macro_rules! first_settings {
    ($consumer:ident; $($later:tt)*) => {
        $consumer! {
            "Data and length" {
                /// Preset for the settings that you leave out.
                /// `none`, also called `digits`, keeps the plain defaults. `paper` is the experiment on MNIST by Aktemur et al.
                recipe(NAME): spec::Preset, rule: "by the data",
                    pixels: |preset| matches!(preset, spec::Preset::Images | spec::Preset::Paper);

                /// Train on the outputs of a pretrained network, not on pixels.
                /// A DINOv2, ViT or SigLIP on the Hugging Face hub, such as `facebook/dinov2-base`, or its folder. Also
                /// `resnet18`, `resnet18-i8`, `dinov2`, a safetensors file with other weights for one, any two
                /// with a `+` between them, or `none`. Other machines receive only the features.
                /// With `--tune` it names the initial weights. For text, it names a BERT, DistilBERT, RoBERTa or XLM-R.
                features(NETWORK): spec::Features,
                    rule: "google/siglip-base-patch16-224 for photos of 96 pixels or more, else resnet18-i8+dinov2; --tune tunes dinov2; a MiniLM for text", inherited: true;
                /// Number of classes, if the data have no samples of the last ones.
                /// At most 10,000.
                classes(N): usize => network.classes, rule: "as in the data";

                /// Passes over the training set.
                /// At most 100,000.
                epochs(N): u64 = 8 => spec.epochs;

                /// Samples per step.
                /// At most 65,536 and the size of the training set, which also caps the default.
                batch_size(N): usize = 100 => network.batch_size;

                /// Seed of the training's random numbers.
                seed(N): u64 = 1 => network.seed;
            }

            $($later)*

            "Layers and objective" {
                /// Layer widths, such as 500,500.
                /// A first number that equals the input's width names the input, as in `784,500,500`; `auto,64,64` has two layers
                /// whatever that width is. Convolutions may start with channels x height x width, as in
                /// `3x32x32,64c3p2,500`: `64c3` is 64 filters of 3 x 3, and `p2` adds 2 x 2 pooling. They need
                /// the softmax objective. `64c3p2+64c3` is a pair of convolutions that share one head.
                /// `64r` is a stage of a ResNet-18, and `64r/4` one that learns at a quarter of the rate.
                /// `384d` is one of five groups of a transformer's blocks, and `384g` one of three.
                layers(LIST): ff::Architecture => network.layers,
                    rule: "four layers of 500", inherited: true,
                    pixels: |layers| layers.is_convolutional();

                /// Loss of each layer.
                /// `goodness` is Forward-Forward, and `softmax` a local cross-entropy. More than 256 classes need `softmax`, and get it.
                objective(NAME): ff::Objective = ff::Objective::Goodness => network.objective,
                    inherited: true;

                /// Normalise a layer's outputs per sample (`rms`) or over the batch.
                /// `batch` needs the softmax objective, and convolutions need `batch`.
                norm(NAME): ff::Norm => network.norm,
                    rule: "rms; batch with convolutions", inherited: true;

                /// Classifier on top of each layer.
                /// `mlp` has a hidden layer of 256 units, and `conv` two convolutions. Both need `--norm batch`. `--goodness-head` has no weights.
                head(NAME): ff::Head = ff::Head::Linear => network.head, inherited: true;

                /// Predict with the heads (`softmax`), or by the goodness of each label.
                /// `goodness` needs the goodness objective.
                classifier(NAME): spec::Classifier = spec::Classifier::Softmax => spec.classifier;

                /// Source of wrong labels.
                /// Needs the goodness objective. `adaptive` needs one branch and cannot be federated. `--negative-data hybrids` learns without labels.
                negatives(NAME): ff::Negatives => network.negatives,
                    rule: "random; none with the softmax objective";

                /// Temperature for drawing wrong labels; higher values draw more evenly.
                /// Needs `--negatives adaptive`. At least 0.000001.
                negative_temperature(T): f32 = 1.0 => network.negative_temperature;

                /// Write the label over the first inputs, or add inputs for it.
                /// Needs the goodness objective.
                label_embedding(NAME): ff::LabelEmbedding => network.label_embedding,
                    rule: "overlay; none with the softmax objective", inherited: true;

                /// Input value of the label, where a white pixel is 1.
                /// Needs the goodness objective. At most 1,000,000.
                label_strength(X): f32 => network.label_strength,
                    rule: "1; 0 with the softmax objective", inherited: true;

                /// How strongly each unit's mean activity is pulled towards its layer's.
                /// Needs the goodness objective.
                peer_normalization(X): f32 => network.peer_normalization,
                    rule: "0.03; 0 with the softmax objective";
            }

            "Optimiser" {
                /// Rule for updating the weights.
                /// `sgd` uses momentum. `muon` needs convolutions or LoRA.
                optimizer(NAME): ff::Optimizer = ff::Optimizer::Sgd => network.optimizer,
                    inherited: true, pixels: |optimizer| *optimizer == ff::Optimizer::Muon;

                /// Learning rate of the layers.
                /// With the softmax objective, the default is multiplied by the square root of `--branches`.
                lr(X): f32 => network.lr, rule: "by objective and optimiser";

                /// Learning rate of the heads.
                head_lr(X): f32 => network.head_lr, rule: "by objective and optimiser";

                /// Weight decay of the layers.
                weight_decay(X): f32 => network.weight_decay, rule: "by objective and optimiser";

                /// Weight decay of the heads.
                head_weight_decay(X): f32 => network.head_weight_decay,
                    rule: "by objective and optimiser";

                /// Share of the run during which the learning rate rises from 0.
                /// At most 0.9.
                warmup(P): f32 = 0.0 => network.warmup;

                /// How the learning rate falls to 0.
                /// It falls during the second `half` of the run, or from the end of the warm-up (`linear`).
                schedule(NAME): ff::LrSchedule = ff::LrSchedule::Half => network.schedule;

                /// Share of the target that is spread over all classes.
                /// Needs the softmax objective. At most 0.9.
                label_smoothing(P): f32 = 0.0 => network.label_smoothing;

                /// Share of a layer's units that are dropped in each training pass.
                /// At most 0.9.
                dropout(P): f32 = 0.0 => network.dropout;
            }

            "Images" {
                /// Shift each image at random by up to N pixels in each direction.
                /// Less than the image's side, and at most 64.
                shift(N): usize = 0 => network.shift, pixels: |shift| *shift > 0;

                /// Fill the border of shifted images with their reflection, not with black.
                /// Needs `--shift`.
                reflect(BOOL): bool = false => network.reflect, pixels: |on| *on;

                /// Mirror a random half of the images left to right in each epoch.
                flip(BOOL): bool = false => network.flip, pixels: |on| *on;

                /// Mirror each image in every second epoch, not at random.
                /// Needs `--flip`.
                alternate_flip(BOOL): bool = false => network.alternate_flip, pixels: |on| *on;

                /// Blank a random square of N x N pixels in each image.
                /// Less than the image's side, and at most 128.
                cutout(N): usize = 0 => network.cutout, pixels: |cutout| *cutout > 0;

                /// Subtract each image's mean and divide by its standard deviation.
                contrast_normalization(BOOL): bool = false => network.contrast_normalization,
                    inherited: true;

                /// Use one scale for all images, so that the network sees their brightness.
                /// Needs the softmax objective, and excludes `--contrast-normalization`.
                keep_brightness(BOOL): bool = false => network.standardized, inherited: true,
                    pixels: |on| *on;

                /// Decorrelate patches of 2 x 2 pixels before the first layer.
                /// Needs convolutions, and grey or RGB images.
                whiten(BOOL): bool = false => network.whiten, inherited: true, pixels: |on| *on;

                /// Average the predictions for N versions of each image.
                /// 1, or with convolutions 2 (also mirrored) or 6 (both also shifted by a pixel).
                views(N): u8 = 1 => network.views, pixels: |views| *views > 1;
            }

            "Sharing the work" {
                /// How machines share the work.
                /// With `federated`, each trains on its own samples and sends none.
                placement(NAME): spec::Placement = spec::Placement::AllLayers => spec.placement;

                /// Steps per chapter, that is, between checkpoints.
                /// At most an epoch.
                chapter_steps(N): u64 => spec.chapter_steps,
                    rule: "an equal part of an epoch, up to 20,000 samples";

                /// Split each chapter into M parts, which are trained in parallel and averaged.
                /// Needs the placement `all-layers` or `federated`. At most 64 and the chapter's steps.
                branches(M): u16 => network.branches,
                    rule: "1; up to 4 with the softmax objective and online activations, from 12,000 steps of dense layers or 14 epochs of convolutions, or if federated";

                /// Split each layer into N groups of neurons, which different machines can train.
                /// N must divide every layer's width.
                shards(N): usize = 1 => network.shards_per_layer, inherited: true;

                /// Encoding of a chapter's weight changes.
                /// `u8` takes a byte a weight and `u4` half a byte. `f32` is exact, and required for refreshed
                /// activations with the placement `single-layer` or `sequential`.
                delta(NAME): ff::Delta => network.delta, rule: "u8; u4 for several branches of dense layers with the softmax objective, unless federated; f32 with refreshed activations";

                /// Encoding of activations between layers.
                /// `u4` takes half a byte a value, for slow networks.
                wire(NAME): ff::Encoding = ff::Encoding::U8 => network.encoding;

                /// Pass on a layer's training outputs (`online`), or recompute them after each chapter.
                /// A federated run with one branch and `--delta f32` needs `refreshed`.
                activations(NAME): spec::ActivationKind => spec.activations,
                    rule: "online; refreshed in federated runs with the goodness objective";

                /// Steps per epoch of a federated run.
                /// Needs `--placement federated`.
                epoch_steps(N): u64 = 600 => network.steps_per_epoch;
            }
        }
    };
}

pub(crate) use first_settings;
pub(crate) use settings_table;
