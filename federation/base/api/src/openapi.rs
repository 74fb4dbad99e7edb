//! Builds the OpenAPI document from the types of the routes.

use std::collections::BTreeMap;

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::common::{Binary, FailureStatus};
use crate::route::{Route, placeholder};

const DESCRIPTION: &str = "The routes that a hub serves beside the Kubernetes API. Times are in RFC 3339, and amounts of money \
    are exact decimal numbers in strings. Clients authenticate with a bearer token or a certificate. Later releases may add fields \
    to answers, and words to fields such as a phase.";

/// A document under construction. Requests and answers need separate generators: a field with a default is optional in a
/// request, but always present in an answer.
pub struct Document {
    requests: SchemaGenerator,
    answers: SchemaGenerator,
    /// The operations by path and method.
    paths: BTreeMap<&'static str, Map<String, Value>>,
}

impl Document {
    pub fn new() -> Document {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        // The defaults of answers only help this version to read those of older ones.
        let without_defaults = RecursiveTransform(|schema: &mut Schema| drop(schema.remove("default")));
        Document {
            requests: settings.clone().for_deserialize().into_generator(),
            answers: settings.for_serialize().with_transform(without_defaults).into_generator(),
            paths: BTreeMap::new(),
        }
    }

    pub fn add<Query: JsonSchema, Request: JsonSchema, Answer: JsonSchema>(
        &mut self,
        name: &str,
        summary: &str,
        route: &Route<Query, Request, Answer>,
    ) {
        let query = Query::json_schema(&mut self.requests);
        let mut operation = json!({
            "operationId": name.to_lowercase(),
            "summary": summary.trim(),
            "parameters": parameters(route.path, &query),
            "responses": {
                route.status.as_str(): self.response::<Answer>("Success."),
                "default": self.response::<FailureStatus>("Failure."),
            },
        });
        if let Some(body) = self.request_body::<Request>() {
            operation["requestBody"] = body;
        }
        self.paths.entry(route.path).or_default().insert(route.method.as_str().to_lowercase(), operation);
    }

    pub fn finish(mut self) -> Value {
        let mut schemas = self.answers.take_definitions(true);
        // A type that is both gets the schema of the request, which also admits every answer.
        schemas.extend(self.requests.take_definitions(true));
        json!({
            "openapi": "3.1.0",
            "info": {"title": "Muster", "version": env!("CARGO_PKG_VERSION"), "description": DESCRIPTION},
            // Clients look here for the features that came without a route.
            "x-features": ["hubAccess", "launchers", "volumes"],
            "paths": self.paths,
            "components": {
                "schemas": schemas,
                "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}, "certificate": {"type": "mutualTLS"}},
            },
            "security": [{"token": []}, {"certificate": []}],
        })
    }

    fn request_body<Request: JsonSchema>(&mut self) -> Option<Value> {
        if is_same::<Request, ()>() {
            return None;
        }
        if is_same::<Request, Binary>() {
            return Some(json!({"required": true, "content": binary_content()}));
        }
        // The review of prices takes a Kubernetes object or nothing.
        let required = !is_same::<Request, Value>();
        Some(
            json!({"required": required, "content": json_content(&self.requests.subschema_for::<Request>())}),
        )
    }

    fn response<Answer: JsonSchema>(&mut self, description: &str) -> Value {
        let content = if is_same::<Answer, Binary>() {
            binary_content()
        } else {
            json_content(&self.answers.subschema_for::<Answer>())
        };
        json!({"description": description, "content": content})
    }
}

fn is_same<A: JsonSchema, B: JsonSchema>() -> bool {
    A::schema_id() == B::schema_id()
}

fn json_content(schema: &Schema) -> Value {
    // Generators do not understand `true`, the schema of any value.
    let schema = if schema.as_bool() == Some(true) { json!({}) } else { json!(schema) };
    json!({"application/json": {"schema": schema}})
}

fn binary_content() -> Value {
    json!({"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}})
}

fn parameters(path: &str, query: &Schema) -> Vec<Value> {
    let mut parameters = Vec::new();
    for name in path.split('/').filter_map(placeholder) {
        parameters.push(json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}));
    }
    for (name, schema) in query.get("properties").and_then(Value::as_object).into_iter().flatten() {
        parameters.push(json!({"name": name, "in": "query", "schema": schema}));
    }
    parameters
}
