//! Tests without a cluster or a server.
//!
//! A transcript has cases that start with `## `, the commands of `Site::run` after `$ `, their further lines after `| `, and
//! their output. `UPDATE_EXPECT=1` rewrites the output.

mod histories;
mod plan;
mod site;

use std::path::Path;

use expect_test::expect_file;

use self::site::Site;

fn check(name: &str) {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/tests/transcripts/{name}.txt"));
    let text = std::fs::read_to_string(&path).unwrap();
    let (mut lines, mut actual, mut site) = (
        text.split_inclusive('\n').peekable(),
        String::new(),
        Site::new(),
    );
    while let Some(line) = lines.next() {
        if line.starts_with("## ") {
            actual.extend([if actual.is_empty() { "" } else { "\n" }, line]);
            site = Site::new();
        } else if let Some(mut command) = line.strip_prefix("$ ").map(str::to_owned) {
            actual += line;
            while let Some(more) = lines.next_if(|it| it.starts_with("| ")) {
                actual += more;
                command += &more[2..];
            }
            actual += &site.run(&command);
        }
    }
    expect_file![path].assert_eq(&actual);
}

#[test]
fn invalid_configuration_is_refused_with_its_cause() {
    check("configuration");
}

#[test]
fn files_have_what_the_claims_say() {
    check("rendering");
}

#[test]
fn files_stay_if_the_whole_output_is_in_doubt() {
    check("installing");
}

#[test]
fn static_records_that_an_edit_leaves_behind_are_named() {
    check("dns-drift");
}

#[test]
fn static_kea_settings_follow_the_plan_or_are_named() {
    check("kea-drift");
}

#[test]
fn a_served_client_that_loses_something_is_named() {
    check("losses");
}

#[test]
fn a_correct_edit_causes_no_warning() {
    check("correct-edits");
}

#[test]
fn a_subnet_with_a_problem_stays_while_the_others_are_published() {
    check("holds");
}
