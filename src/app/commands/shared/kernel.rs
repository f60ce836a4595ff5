//! The choice of a kernel for integer products, by an environment variable.

use super::error::CommandError;
use crate::ff::Kernel;

const VARIABLE: &str = "FFP2P_KERNEL";

/// Prefers the kernel that the variable names, if any.
pub(crate) fn choose() -> Result<(), CommandError> {
    let Some(name) = std::env::var_os(VARIABLE).filter(|it| !it.is_empty()) else { return Ok(()) };
    let usable = || Kernel::ALL.iter().copied().filter(|it| it.works());
    let asked = usable().find(|it| name == it.name()).ok_or_else(|| {
        let names: Vec<&str> = usable().map(Kernel::name).collect();
        let (name, names) = (name.display(), names.join(", "));
        CommandError::Usage(format!(
            "{VARIABLE}={name}: unset it, or choose one that runs here: {names}"
        ))
    })?;
    asked.prefer();
    Ok(())
}

/// The kernel in use, and those that this processor has but computes wrongly.
pub(crate) fn describe() -> String {
    let faulty = Kernel::ALL.iter().filter(|it| it.is_available() && !it.works());
    let faulty: String =
        faulty.map(|it| format!("; {} gives wrong sums here", it.name())).collect();
    format!("{}{faulty}", Kernel::chosen().name())
}
