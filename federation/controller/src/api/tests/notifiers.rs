//! The delivery of Events to webhooks.
