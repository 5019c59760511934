//! No guide puts a password on a command line, where every user of the machine could read it.

use std::fs;

/// Options and arguments that carry a secret.
const SECRETS: [&str; 7] = [
    " --user \"",
    " --user root:",
    " --password",
    " --oauth2-bearer",
    " --from-literal",
    " root:",
    " -u root",
];

#[test]
fn no_command_has_a_password_among_its_arguments() {
    for folder in ["", "etcd", "gryadka", "kubernetes", "origins", "reference"] {
        for page in fs::read_dir(format!("{}/docs/{folder}", env!("CARGO_MANIFEST_DIR"))).unwrap() {
            let path = page.unwrap().path();
            let Ok(text) = fs::read_to_string(&path) else { continue };
            for line in text.split("```").skip(1).step_by(2).flat_map(str::lines) {
                let secret = SECRETS.iter().find(|secret| line.contains(*secret));
                assert_eq!(secret, None, "{}: {line}", path.display());
            }
        }
    }
}
