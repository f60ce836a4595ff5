//! The choice of a kernel for integer products, by an environment variable.

use super::error::CommandError;
use crate::ff::Kernel;

const VARIABLE: &str = "FFP2P_KERNEL";

/// Prefers the kernel that the variable names, if any.
pub(crate) fn choose() -> Result<(), CommandError> {
    let Some(name) = std::env::var_os(VARIABLE).filter(|name| !name.is_empty()) else {
        return Ok(());
    };
    let usable = || Kernel::ALL.iter().copied().filter(|kernel| kernel.works());
    let asked = usable().find(|kernel| name == kernel.name()).ok_or_else(|| {
        let names: Vec<&str> = usable().map(Kernel::name).collect();
        let name = name.display();
        let names = names.join(", ");
        CommandError::Usage(format!(
            "{VARIABLE}={name}: unset it, or choose one that runs here: {names}"
        ))
    })?;
    asked.prefer();
    Ok(())
}

/// The kernel in use, and those that this processor has but computes wrongly.
pub(crate) fn describe() -> String {
    let faulty = Kernel::ALL.iter().filter(|kernel| kernel.is_available() && !kernel.works());
    let faulty: String =
        faulty.map(|kernel| format!("; {} gives wrong sums here", kernel.name())).collect();
    format!("{}{faulty}", Kernel::chosen().name())
}
