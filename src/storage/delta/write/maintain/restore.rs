//! RESTORE: a commit that brings back the files, metadata and load record of an older version.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use delta_kernel::{KernelError, KernelResult};
use parquet::file::FOOTER_SIZE;
use parquet::file::metadata::{FooterTail, ParquetMetaDataReader};
use serde_json::{Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::notes::Notes;

use super::alter::MAX_COLUMN_ID;
use super::inventory::identify;
use super::vacuum::OLDEST_VERSION;
use super::{Change, DAY_MS, file_fields, remove_action};
use crate::delta::TableVersion;
use crate::delta::paths::file_id;
use crate::delta::write::actions::now_ms;
use crate::delta::write::features::{supports, writer_features};
use crate::delta::write::{DeltaTable, LiveFile, Operation};
use crate::table_format::time_travel_error;

/// The properties that describe the log itself, which does not go back.
const KEPT_PROPERTIES: [&str; 4] = [
    MAX_COLUMN_ID,
    "delta.enableInCommitTimestamps",
    "delta.inCommitTimestampEnablementTimestamp",
    "delta.inCommitTimestampEnablementVersion",
];

impl DeltaTable {
    /// The version that was current at a time, in milliseconds since 1970.
    pub fn version_at(&self, timestamp_ms: i64) -> Result<u64> {
        self.log.version_at(timestamp_ms)
    }

    /// Returns the numbers of removed and of restored files.
    pub fn restore(
        &self,
        version: u64,
        commit_point: &CommitPoint,
        notes: &Notes,
    ) -> Result<[u64; 2]> {
        let snapshot = self.log.snapshot(Some(version))?;
        let old = DeltaTable { snapshot: Some(Arc::clone(&snapshot)), ..self.clone() };
        let logged = TableVersion::new(&self.log, snapshot, &self.zone.as_str().into())?;
        let logged = logged.data_files(&Notes::default())?;
        let (wanted, loaded) = (old.files()?.live, old.load_record()?);
        let by_path: HashMap<_, _> = wanted.iter().map(|file| (&file.path, file)).collect();
        let id = |file: &LiveFile| {
            (
                file_id(&file.path, self.log.url()).into_owned(),
                json!(file.deletion_vector).to_string(),
            )
        };
        let wanted_ids: HashSet<_> = wanted.iter().map(id).collect();
        let mut counts = [0; 2];
        self.commit_change(commit_point, notes, |latest, live| {
            latest.check_writable(&Operation::Overwrite)?;
            let live_ids: HashSet<_> = live.iter().map(id).collect();
            let removed = live.iter().filter(|file| !wanted_ids.contains(&id(file)));
            let mut actions: Vec<_> = removed.map(|file| remove_action(file, true)).collect();
            let added = logged.iter().filter_map(|logged| {
                let file = by_path.get(&logged.path).filter(|it| !live_ids.contains(&id(it)))?;
                let mut add = file_fields(file, true);
                add["modificationTime"] = logged.modified_ms.into();
                add["stats"] = json!(logged.statistics);
                Some(json!({"add": add}))
            });
            let mut added: Vec<_> = added.collect();
            if !added.is_empty() {
                self.check_not_vacuumed(version)?;
                self.check_files_exist(version, &added)?;
            }
            // A checkpoint may have statistics only as a struct, and a deletion vector needs the
            // count.
            for add in added.iter_mut().map(|it| &mut it["add"]).filter(|it| it["stats"].is_null())
            {
                add["stats"] =
                    json!({"numRecords": self.count_stored_rows(add)?}).to_string().into();
            }
            counts = [actions.len() as u64, added.len() as u64];
            actions.extend(added);
            actions.extend(latest.replace_load_record(&loaded)?);
            actions.extend(latest.restore_metadata(&old)?);
            let parameters = json!({"version": version.to_string()});
            Ok(Change { operation: "RESTORE", parameters, actions, ..Change::default() })
        })?;
        Ok(counts)
    }

    /// The number of rows in the footer of an added file.
    fn count_stored_rows(&self, add: &Value) -> Result<i64> {
        let (urls, storage) = (self.referenced_files(add)?, self.log.engine().storage_handler());
        let size = add["size"].as_u64().unwrap_or_default();
        let read_end = |len: u64| -> KernelResult<Bytes> {
            let range =
                urls.iter().take(1).map(|url| (url.clone(), Some(size.saturating_sub(len)..size)));
            Ok(storage.read_files(range.collect())?.next().transpose()?.unwrap_or_default())
        };
        let tail = read_end(FOOTER_SIZE as u64).map_err(|error| self.log.error(error))?;
        let len = FooterTail::try_from(&tail[..]).map_err(|it| self.invalid(it))?.metadata_length();
        let footer = read_end((len + FOOTER_SIZE) as u64).map_err(|error| self.log.error(error))?;
        let footer =
            ParquetMetaDataReader::decode_metadata(&footer).map_err(|it| self.invalid(it))?;
        Ok(footer.file_metadata().num_rows())
    }

    /// The `metaData` action, if one is needed.
    fn restore_metadata(&self, old: &DeltaTable) -> Result<Option<Value>> {
        let (needed, protocol) = (old.protocol()?, self.protocol()?);
        if let Some(name) = writer_features(&needed).find(|name| !supports(&protocol, name)) {
            return Err(self.unsupported(&format!("that version has the dropped feature `{name}`")));
        }
        let (mut metadata, mut properties) = (old.metadata_json()?, old.properties());
        for key in KEPT_PROPERTIES {
            if let Some(value) = self.property(key) {
                properties.insert(key.to_string(), value.to_string());
            } else if key != MAX_COLUMN_ID {
                properties.remove(key);
            }
        }
        metadata["configuration"] = json!(properties);
        Ok((metadata != self.metadata_json()?).then(|| json!({"metaData": metadata})))
    }

    /// That files exist proves nothing while a VACUUM may be about to delete them.
    fn check_not_vacuumed(&self, version: u64) -> Result<()> {
        let mut running_count = 0_u64;
        self.visit_commits(version.., |_, time_ms, action| {
            let info = &action["commitInfo"];
            match info["operation"].as_str() {
                Some("VACUUM START") if time_ms > now_ms() - DAY_MS => running_count += 1,
                Some("VACUUM END") => running_count = running_count.saturating_sub(1),
                _ => {}
            }
            let oldest = info["operationParameters"][OLDEST_VERSION].as_str();
            match oldest.and_then(|text| text.parse::<u64>().ok()) {
                Some(oldest) if oldest > version => {
                    let cause = format!("VACUUM has kept only the versions from {oldest} on");
                    Err(self.cannot_restore(version, &cause))
                }
                _ => Ok(()),
            }
        })?;
        match running_count {
            0 => Ok(()),
            _ => Err(self.cannot_restore(version, "a VACUUM of the last 24 hours has not ended")),
        }
    }

    fn check_files_exist(&self, version: u64, added: &[Value]) -> Result<()> {
        let (stored, storage) =
            (self.take_inventory(&mut |_| true)?, self.log.engine().storage_handler());
        for action in added {
            for url in self.referenced_files(&action["add"])? {
                if !stored.contains_key(&identify(&url)?) {
                    storage.head(&url).map_err(|error| match error {
                        KernelError::FileNotFound(name) => {
                            self.cannot_restore(version, &format!("{name} was deleted"))
                        }
                        other => self.log.error(other),
                    })?;
                }
            }
        }
        Ok(())
    }

    fn cannot_restore(&self, version: u64, cause: &str) -> Error {
        time_travel_error(self.log.name(), format!("cannot restore version {version}: {cause}"))
    }
}
