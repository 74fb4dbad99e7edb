//! Chooses the Events that become messages, and formats them.

use muster_kubeapi::kinds::StoredKind;
use muster_model::{
    EventSeverity, EventSpec, Notifier, NotifierFormat, NotifierSpec, NotifierTopic, Revision, Uid, kinds,
    mutant,
};
use muster_proto::history::Told;
use serde_json::{Value, json};

use crate::pricing::OVER_CAP_REASON;

/// The most characters of an Event's text in a message.
const TEXT_MAX: usize = 2_000;

/// An Event that belongs to a topic.
#[derive(Debug)]
pub struct Message {
    pub revision: Revision,
    pub event: EventSpec,
    topic: NotifierTopic,
}

impl Message {
    pub fn of(told: Told) -> Option<Message> {
        Some(Message { topic: topic_of(&told.event)?, revision: told.revision, event: told.event })
    }

    /// Whether a Notifier gets it. The object's namespace counts, because Events about members are kept in `default`.
    pub fn is_for(&self, namespace: &str, spec: &NotifierSpec) -> bool {
        let may_see = namespace == Notifier::FLEET_NAMESPACE
            || *self.event.involved.namespace == *namespace
            || mutant!(notifier_sees_other_teams);
        may_see && spec.topics.contains(&self.topic)
    }

    /// Returns the id by which a receiver recognizes a repeated message.
    pub fn id(&self, notifier: Uid) -> String {
        format!("{notifier}-{}", self.revision.0)
    }

    pub fn body(&self, format: NotifierFormat, id: &str) -> Value {
        let EventSpec { involved, involved_uid, reason, last, severity, .. } = &self.event;
        let kind = StoredKind::of(&involved.kind).map_or("Object", |kind| kind.resource.kind);
        let text: String = self.event.message.chars().take(TEXT_MAX).collect();
        match format {
            NotifierFormat::Json => json!({
                "id": id,
                "type": self.topic.word(),
                "timestamp": last.to_string(),
                "reason": &**reason,
                "severity": if *severity == EventSeverity::Warning { "Warning" } else { "Normal" },
                "object": {
                    "kind": kind,
                    "namespace": &*involved.namespace,
                    "name": &*involved.name,
                    "uid": involved_uid.to_string(),
                },
                "message": text,
            }),
            NotifierFormat::Slack => {
                let slash = if involved.namespace.is_empty() { "" } else { "/" };
                let line = format!("{kind} {}{slash}{}: {reason}: {text}", involved.namespace, involved.name);
                json!({"text": for_slack(&line), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
            }
        }
    }
}

fn topic_of(event: &EventSpec) -> Option<NotifierTopic> {
    // Members choose the reasons of their own Events.
    if &*event.source != "muster" {
        return None;
    }
    let about = &event.involved;
    let is_job = about.work().is_some();
    Some(match &*event.reason {
        "Completed" if is_job => NotifierTopic::JobCompleted,
        "Failed" if is_job => NotifierTopic::JobFailed,
        "OutputsNotStored" | "OutputsStored" | "OutputsLost" | "OutputsRemoved" | "CheckpointsMissing" => {
            NotifierTopic::Outputs
        }
        "IdleWarning" | "IdleSuspended" | "IdleDeleted" => NotifierTopic::Idle,
        "Lapsed" | "ClusterUnreachable" | "DeclaredLost" if about.is(kinds::CLUSTER) => {
            NotifierTopic::MemberLost
        }
        "NodeQuarantined" | "NodeReleased" if about.is(kinds::CLUSTER) => NotifierTopic::NodeHealth,
        "GameDayStarted" | "GameDayEnded" => NotifierTopic::GameDay,
        OVER_CAP_REASON if is_job => NotifierTopic::Budget,
        _ if about.is(kinds::BUDGET) => NotifierTopic::Budget,
        _ => return None,
    })
}

/// Escapes Slack's mentions and links, which work even without its formatting, and keeps the text on one line.
fn for_slack(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use muster_model::{Key, TimeMs};

    use super::*;

    fn message(involved: Key, reason: &str, source: &str) -> Option<Message> {
        let event = EventSpec {
            involved,
            involved_uid: Uid(1),
            reason: reason.into(),
            message: "<!channel> *a* &\n<https://example.com|b>".into(),
            severity: EventSeverity::Warning,
            count: 1,
            first: TimeMs(0),
            last: TimeMs(0),
            source: source.into(),
        };
        Message::of(Told { revision: Revision(7), namespace: "default".into(), name: "a.1".into(), event })
    }

    #[test]
    fn only_the_hubs_own_events_have_a_topic() {
        let job = || Key::job("a", "train");
        for (about, reason, source, topic) in [
            (job(), "Completed", "muster", Some("JobCompleted")),
            (job(), "Failed", "muster", Some("JobFailed")),
            (job(), "Failed", "member east", None),
            (job(), "OutputsNotStored", "muster", Some("Outputs")),
            (job(), "CheckpointsMissing", "muster", Some("Outputs")),
            (job(), "IdleSuspended", "muster", Some("Idle")),
            (job(), "IdleCleared", "muster", None),
            (job(), "ClusterUnreachable", "muster", None),
            (Key::new(kinds::BURST_POOL, "", "pool"), "Failed", "muster", None),
            (Key::new(kinds::BUDGET, "a", "month"), "BudgetLow", "muster", Some("Budget")),
            (Key::cluster("east"), "Lapsed", "muster", Some("MemberLost")),
            (Key::game_day("drill"), "GameDayEnded", "muster", Some("GameDay")),
        ] {
            assert_eq!(message(about, reason, source).map(|it| it.topic.word()), topic, "{reason}");
        }
    }

    #[test]
    fn a_team_gets_only_its_namespace() {
        let topics = NotifierTopic::ALL.to_vec();
        let spec = NotifierSpec { url: None, secret: None, format: NotifierFormat::Json, topics };
        let receivers = |about: Key, reason: &str| {
            let message = message(about, reason, "muster").unwrap();
            ["a", "default", "muster-system"].map(|namespace| message.is_for(namespace, &spec))
        };
        assert_eq!(receivers(Key::job("a", "train"), "Failed"), [true, false, true]);
        assert_eq!(receivers(Key::cluster("east"), "Lapsed"), [false, false, true]);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_tells_other_teams_is_caught() {
        let test: fn() = a_team_gets_only_its_namespace;
        muster_model::mutants::assert_each_is_caught(&[("notifier_sees_other_teams", test)]);
    }

    #[test]
    fn markup_stays_text() {
        let body =
            message(Key::job("a", "train"), "Failed", "muster").unwrap().body(NotifierFormat::Slack, "1");
        expect!["Job a/train: Failed: &lt;!channel&gt; *a* &amp; &lt;https://example.com|b&gt;"]
            .assert_eq(body["text"].as_str().unwrap());
        assert_eq!(body["mrkdwn"], false);
    }
}
