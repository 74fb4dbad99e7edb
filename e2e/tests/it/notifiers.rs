//! Notifiers deliver Events to webhooks.
