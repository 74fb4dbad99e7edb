//! The settings of scheduled backups. All replicas should have the same; the leader's apply.

use muster_files::Bucket;
use muster_kubeapi::cron::Schedule;
use serde::{Deserialize, Serialize};

/// Where and when the hub backs itself up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct BackupConfig {
    /// The URL of a bucket with a prefix of its own, or the absolute path of a private folder that all replicas
    /// mount.
    pub to: String,
    /// The times, as in a crontab. The default is `0 3 * * *`.
    pub schedule: String,
    /// The time zone of the schedule, by default `UTC`.
    pub time_zone: String,
    /// The number of backups that are kept, by default 14.
    pub keep: usize,
}

impl Default for BackupConfig {
    fn default() -> BackupConfig {
        BackupConfig {
            to: String::new(),
            schedule: "0 3 * * *".to_owned(),
            time_zone: "UTC".to_owned(),
            keep: 14,
        }
    }
}

impl BackupConfig {
    pub(crate) fn is_folder(&self) -> bool {
        self.to.starts_with('/')
    }

    /// Checks the settings, and returns their schedule.
    pub(crate) fn check(&self) -> Result<Schedule, String> {
        if !self.is_folder() {
            Bucket::check_url(&self.to)
                .map_err(|error| format!("backups.to: {error}; give a bucket's URL or an absolute path"))?;
        }
        if self.keep == 0 {
            return Err("backups.keep: must be at least 1".to_owned());
        }
        Schedule::parse(&self.schedule, &self.time_zone)
            .map_err(|reason| format!("backups.schedule: {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_setting_is_named() {
        let error = |json: &str| {
            serde_json::from_str::<BackupConfig>(json).unwrap().check().err().unwrap_or_default()
        };
        assert!(error(r#"{"to": "backups"}"#).starts_with("backups.to:"));
        assert!(error(r#"{"to": "/b", "keep": 0}"#).starts_with("backups.keep:"));
        assert!(error(r#"{"to": "/b", "schedule": "daily"}"#).starts_with("backups.schedule:"));
        assert_eq!(error(r#"{"to": "s3://b/c", "schedule": "@hourly"}"#), "");
    }
}
