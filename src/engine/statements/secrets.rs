//! CREATE SECRET, DROP SECRET and `SET s3_...`.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::statement::create::IfExists;
use swath_sql::statement::secret::SecretAction;

use crate::planner::Planned;
use crate::runtime::executor::Executor;

pub(super) fn change_secrets(executor: &Executor, action: &SecretAction) -> Result<Planned> {
    let objects = &executor.storage.objects;
    let is_confined =
        executor.runtime.options().is_restricted || executor.storage.sandbox.is_confined();
    match action {
        SecretAction::Create { name, if_exists, options } => {
            let secret = objects.new_secret(&options.0, is_confined)?;
            let name = name.clone().unwrap_or_else(|| secret.default_name());
            match if_exists {
                IfExists::Keep if objects.has_secret(&name) => {}
                IfExists::Fail if objects.has_secret(&name) => {
                    return Err(Error::sql(format!("secret `{name}` already exists"))
                        .with_code(ErrorCode::DuplicateObject)
                        .hint("use CREATE OR REPLACE SECRET"));
                }
                _ => executor.commit().and_then(|()| objects.set_secret(&name, Some(secret)))?,
            }
        }
        SecretAction::Drop { name, if_exists: false } if !objects.has_secret(name) => {
            return Err(Error::sql(format!("secret `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedObject));
        }
        SecretAction::Drop { name, .. } => {
            executor.commit()?;
            objects.set_secret(name, None)?;
        }
        SecretAction::Set(options) => {
            executor.commit()?;
            objects.change_store_settings(&options.0, is_confined)?;
        }
    }
    Ok(Planned::done())
}
