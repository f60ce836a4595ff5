//! The ways to fine-tune a pretrained network. Other code asks for the one property that concerns it.
//!
//! With LoRA the frozen blocks are a layer of their own. In the first tuned group, they would make it twice as slow as
//! the others.

/// What a way of fine-tuning implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tuning {
    /// The pretrained weights do not change. The spec names their file, and no checkpoint contains them.
    pub freezes_weights: bool,
    /// Layers pass on tokens: signed floats, which a head reads only after pooling.
    pub has_tokens: bool,
    /// The answer comes from a head over the pooled outputs of all layers. It alone learns in the last steps.
    pub has_joint_head: bool,
    /// The groups into which the blocks with adapters are divided. No gradient passes between them.
    pub(crate) tuned_groups: usize,
}

impl Tuning {
    /// All weights learn, as they do in a network that is not pretrained.
    pub const FULL: Self =
        Self { freezes_weights: false, has_tokens: false, has_joint_head: false, tuned_groups: 0 };

    /// Low-rank adapters learn beside the frozen weights of a transformer (Hu et al. 2021).
    pub const LORA: Self =
        Self { freezes_weights: true, has_tokens: true, has_joint_head: true, tuned_groups: 4 };

    /// Groups of twice the size learn better, but keep only half as many machines busy.
    pub const LORA_LARGE_GROUPS: Self = Self { tuned_groups: 2, ..Self::LORA };
}
