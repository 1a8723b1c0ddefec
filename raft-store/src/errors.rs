//! Formats and classifies errors.

use std::io;

/// Formats an error with its chain of causes.
pub fn format_error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// Whether the error comes from the host, such as a lack of disk space, file descriptors or permissions, rather than
/// from corruption. Such an error makes a healthy store fail too, so it must not be taken for corruption.
pub(crate) fn is_environment_error(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let known = [
        Errno::NOSPC,
        Errno::DQUOT,
        Errno::ACCESS,
        Errno::PERM,
        Errno::ROFS,
        Errno::NOMEM,
        Errno::MFILE,
        Errno::NFILE,
        Errno::INTR,
        Errno::AGAIN,
    ];
    let kinds = [
        io::ErrorKind::StorageFull,
        io::ErrorKind::QuotaExceeded,
        io::ErrorKind::PermissionDenied,
        io::ErrorKind::ReadOnlyFilesystem,
        io::ErrorKind::OutOfMemory,
    ];
    match error.raw_os_error() {
        Some(code) => known.iter().any(|errno| errno.raw_os_error() == code),
        None => kinds.contains(&error.kind()),
    }
}
