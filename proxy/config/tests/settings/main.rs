//! Generates the reference page, the JSON Schema and the full example from the declarations of the settings.

mod reference {
    mod example;
    mod page;
    mod schema;
}
