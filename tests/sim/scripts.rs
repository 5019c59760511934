//! Golden scripts: what proposers and acceptors do, event by event, to be read
//! beside the paper (CASPaxos, arXiv 1802.07000).
//!
//! Each file in `tests/sim/scripts/` shows one thing. It is a list of blocks: a
//! comment, commands, `---`, and what came of them. The commands are run with
//! the real proposers, and with the acceptors of the simulator; what comes of
//! them must be what the file says.
//!
//! ```text
//! cargo test --workspace --test sim scripts::            # compares
//! UPDATE=1 cargo test --workspace --test sim scripts::   # writes the files again; read the diff
//! ```
//!
//! Three acceptors, `a1` to `a3`, have founded a cluster. What people ask begins
//! with a proposer, which is there when it is named:
//!
//! | command | |
//! |---|---|
//! | `p1 get k`, `put k VALUE`, `create k VALUE`, `cas k OLD NEW`, `add k NUMBER`, `delete k` | a client's command, with `as ID` at its end for a request with an id |
//! | `p1 configure prepare 2 of a1 a2, accept 2 of a1 a2[, rescanned]` | a step to another configuration |
//! | `p1 watermark #2` | a watermark is to be raised, with this index in its floor |
//! | `p1 sweep k` | the tombstone is to be removed, if it is below a watermark that is due |
//! | `p1 mark` | it is time to mark the acceptors |
//!
//! What happens to them begins with a verb:
//!
//! | command | |
//! |---|---|
//! | `given p1 put k a` | a command, and all messages that it leads to; only its answer is shown |
//! | `age p1 #2` | four times `given p1 watermark #2`, which makes the first watermark due |
//! | `deliver` | all messages, oldest first, and those that they lead to |
//! | `deliver p1 -> a1 a2` | those that are under way now, this way |
//! | `deliver p1 <-> a1 a2` | all between them, until none is under way |
//! | `drop ...` | messages are lost, and nobody knows |
//! | `refuse ...` | no connection is made, and the proposer knows |
//! | `repeat ...` | messages are under way twice |
//! | `timer p1` | time passes until a timer of the proposer does something |
//! | `wait 10s` | so much time passes, in which nobody hears of anybody |
//! | `restart p1`, `restart a1` | it ends and begins again with what is on its disk |
//! | `start p4` | a proposer begins that knows its founding configuration alone |
//! | `place p1 at a1` | a proposer begins on the node of an acceptor |
//! | `empty a1 a2` | the disks are new |
//! | `fill a1 a2`, `free a1 a2` | the disks have no space left, and have some again |
//! | `copy a1`, `put back a1` | the disk is copied, and the copy takes its place |
//! | `wake a1` | that copy takes its place, as a process that was frozen when the copy was made |
//! | `exchange a1` | the disk is one of another cluster |
//! | `retire a4` | the disk is one that another cluster has wiped in its epoch 9 |
//! | `found prepare 2 of a1 a2, accept 2 of a1 a2` | another cluster than that of three |
//! | `ask a1 accept k VALUE 1.p1`, `ask a1 prepare k 1.p1` | an acceptor gets a request that nobody has sent |
//!
//! What comes of it is told so: `a#3` is the value `a`, which the third change of
//! its key has left; `1.p2` is the first ballot of `p2`; `(a3)` is sent a message that
//! may wait for others, since no answer is needed.

mod messages;
mod words;
mod world;

use std::path::Path;

use world::World;

/// Runs a script and gives the text that it should have.
fn run(script: &str) -> String {
    let mut world = World::default();
    let blocks = script.trim_end().split("\n\n").map(|block| {
        let input = block.split("\n---").next().expect("a split has a first part");
        let mut commands = input.lines().filter(|line| !line.starts_with('#')).peekable();
        if commands.peek().is_none() {
            return input.to_string();
        }
        commands.for_each(|line| world.run(line));
        format!("{input}\n---\n{}", world.take_transcript())
    });
    blocks.collect::<Vec<_>>().join("\n\n") + "\n"
}

/// The blocks that differ, with what was expected and what was found.
fn differences(expected: &str, found: &str) -> String {
    let blocks = expected.trim_end().split("\n\n").zip(found.trim_end().split("\n\n"));
    let blocks = blocks.filter(|(expected, found)| expected != found);
    let each = blocks.map(|(expected, found)| {
        let (expected, found): (Vec<_>, Vec<_>) =
            (expected.lines().collect(), found.lines().collect());
        let same = expected.iter().zip(&found).take_while(|(one, other)| one == other).count();
        let lines = |mark: &str, lines: &[&str]| -> String {
            lines.iter().map(|line| format!("{mark} {line}\n")).collect()
        };
        lines(" ", &expected[..same]) + &lines("-", &expected[same..]) + &lines("+", &found[same..])
    });
    each.collect::<Vec<_>>().join("\n")
}

#[test]
fn what_comes_of_each_script_is_what_it_says() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    let files = std::fs::read_dir(directory).expect("the scripts are there");
    let mut files: Vec<_> = files.map(|file| file.expect("it is listed").path()).collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "txt"));
    files.sort();
    let mut report = String::new();
    for file in files {
        let expected = std::fs::read_to_string(&file).expect("a script is text");
        println!("{}", file.display());
        let found = run(&expected);
        if expected == found {
            continue;
        }
        match std::env::var_os("UPDATE") {
            Some(_) => std::fs::write(&file, found).expect("a script can be written"),
            None => report += &format!("{}\n{}\n", file.display(), differences(&expected, &found)),
        }
    }
    assert!(
        report.is_empty(),
        "{report}if this is as it should be: UPDATE=1 cargo test --workspace --test sim scripts::"
    );
}
