//! Compiles and runs Redis's Lua scripts in a reusable Lua state, within each request's `Budget` of
//! instructions, time and memory. The `Meter` tracks the instructions and time that are left.
//!
//! The caller brackets each request with `begin_request` and `end_request`, and calls `eval` for
//! each script. A script works on a `Draft`, a copy of its one key. `prelude.lua` builds the
//! sandbox. Lua's garbage collector is stopped, and runs only in `end_request`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use mlua::chunk::ChunkMode;
use mlua::{Function, HookTriggers, Lua, LuaOptions, LuaString, StdLib, Table, Value, VmState};

use super::cache::{Digest, Script, ScriptCache, hex};
use super::convert::{ReplyBuilder, to_word};
use super::host::{Context, host};
use super::meter::{Abort, Meter};
use crate::command::Access;
use crate::execution::draft::Draft;
use crate::execution::request::Eval;
use crate::limits::Budget;
use crate::protocol::reply::Reply;

const CHUNK_NAME: &str = "@user_script";
/// The instructions between budget checks: few, because one instruction can compare megabytes.
const HOOK_INSTRUCTIONS: u32 = 16;
const COMPILED_BYTES_PER_INSTRUCTION: usize = 4;
/// These limits keep Lua's heap small, and so each garbage collection short.
const MAX_COMPILED_SCRIPTS: usize = 256;
const MAX_COMPILED_BYTES: usize = 128 << 10;
const MAX_GARBAGE_BYTES: usize = 256 << 10;

/// Runs scripts, one request at a time. Keep one per thread: it holds their compiled form.
pub struct Interpreter {
    lua: Lua,
    budget: Budget,
    scripts: Arc<ScriptCache>,
    meter: Rc<Meter>,
    context: Rc<RefCell<Context>>,
    /// The empty table through which scripts read `globals`.
    environment: Table,
    globals: Table,
    protected_call: Function,
    /// Keeps the chunk name alive, which Lua 5.1's parser fails to do (CVE-2025-49844).
    _chunk_name: LuaString,
    compiled: HashMap<Digest, (Bytes, Function)>,
    compiled_bytes: usize,
    /// The size of the heap after the last collection.
    live_bytes: usize,
    /// The size that the current request may grow the heap to.
    ceiling_bytes: usize,
}

impl Interpreter {
    /// Creates an interpreter that gives each request `budget`, and caches sources in `scripts`.
    pub fn new(budget: Budget, scripts: Arc<ScriptCache>, clock: fn() -> Instant) -> Interpreter {
        Self::build(budget, scripts, clock).expect("the prelude is valid")
    }

    fn build(
        budget: Budget,
        scripts: Arc<ScriptCache>,
        clock: fn() -> Instant,
    ) -> mlua::Result<Self> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
        let meter = Rc::new(Meter::new(clock));
        let (draft, rights) = (Draft::default(), Access::ALL);
        let context = Context::new(draft, None, Default::default(), rights);
        let context = Rc::new(RefCell::new(context));
        let prelude = lua.load(include_str!("prelude.lua")).set_name("=redis");
        let (environment, globals, protected_call) = prelude.call(host(&lua, &meter, &context)?)?;

        let hook_meter = meter.clone();
        let triggers = HookTriggers::new().every_nth_instruction(HOOK_INSTRUCTIONS);
        lua.set_global_hook(triggers, move |_, _| {
            hook_meter.charge(HOOK_INSTRUCTIONS.into())?;
            Ok(VmState::Continue)
        })?;
        lua.gc_stop();
        Ok(Interpreter {
            _chunk_name: lua.create_string(CHUNK_NAME)?,
            live_bytes: lua.used_memory(),
            lua,
            budget,
            scripts,
            meter,
            context,
            environment,
            globals,
            protected_call,
            compiled: HashMap::new(),
            compiled_bytes: 0,
            ceiling_bytes: 0,
        })
    }

    pub(crate) fn budget(&self) -> Budget {
        self.budget
    }

    pub(crate) fn now(&self) -> Instant {
        (self.meter.clock)()
    }

    pub(crate) fn begin_request(&mut self) {
        self.meter.reset(&self.budget);
        self.ceiling_bytes = self.lua.used_memory() + self.budget.memory_bytes;
    }

    pub(crate) fn end_request(&mut self) {
        if self.lua.used_memory() > self.live_bytes + MAX_GARBAGE_BYTES {
            // Collect repeatedly, as each collection only halves Lua's scratch buffer and stacks.
            let mut before = usize::MAX;
            while self.lua.used_memory() < before.saturating_sub(MAX_GARBAGE_BYTES) {
                before = self.lua.used_memory();
                self.lua.gc_collect().expect("scripts cannot define finalizers");
            }
            self.lua.gc_stop();
            self.live_bytes = self.lua.used_memory();
        }
    }

    pub(crate) fn ran_out_of_time(&self) -> bool {
        matches!(self.meter.check(), Err(Abort::Exhausted("time")))
    }

    pub(crate) fn load(&mut self, script: &Script) -> Result<Reply, Abort> {
        Ok(self.compile(script)?.map_or_else(|error| error, |_| Reply::bulk(hex(&script.digest))))
    }

    /// Runs a script on an absent key, and returns the other key that it was stopped for touching.
    /// This trial run finds out which of several declared keys a script uses (`first_key.rs`).
    pub(crate) fn forbidden_key(&mut self, eval: &Eval) -> Option<Bytes> {
        self.begin_request();
        let _ = self.eval(eval, Access::ALL, &mut Draft::default());
        self.end_request();
        self.context.borrow_mut().forbidden_key.take()
    }

    /// Runs `EVAL`. As in Redis, a script that fails keeps its earlier writes. But it changes
    /// nothing if it exceeds its budget, or fails after it has tried to use something that this
    /// server lacks.
    pub(crate) fn eval(
        &mut self,
        eval: &Eval,
        rights: Access,
        draft: &mut Draft,
    ) -> Result<Reply, Abort> {
        let function = match self.compile(&eval.script)? {
            Ok(function) => function,
            Err(error) => return Ok(error),
        };
        let result = self.run(function, eval, rights, draft);
        // Report an unsupported feature to the connection. The script may have caught and reworded
        // the error, so use the copy in `refused`, unless the meter stopped the script.
        let refused =
            self.context.borrow_mut().refused.take().filter(|_| self.meter.check().is_ok());
        match (&result, &refused) {
            (Ok(Reply::Error(_)) | Err(Abort::Refused(_)), Some(error))
            | (Err(Abort::Refused(error)), None) => eval.unmet_need.note(error),
            _ => {}
        }
        result
    }

    fn run(
        &self,
        function: Function,
        eval: &Eval,
        rights: Access,
        draft: &mut Draft,
    ) -> Result<Reply, Abort> {
        let (key, setting) = (eval.key.clone(), (eval.database, eval.now));
        self.context.replace(Context::new(draft.clone(), key, setting, rights));
        let result = self.call(function, eval);
        let changed = std::mem::take(&mut self.context.borrow_mut().draft);
        self.meter.check()?;
        let reply = match result {
            Ok((true, value)) => ReplyBuilder::new(&self.meter).build(&value, 0)?,
            Ok((false, error)) => {
                let reply = self.failure(&error, &eval.script)?;
                if let Some(why) = &self.context.borrow().lacked {
                    return Err(self.meter.refuse(why));
                } else if self.context.borrow().refused.is_some() {
                    return Err(Abort::Refused(reply));
                }
                reply
            }
            Err(_) => return Err(Abort::Exhausted("memory")),
        };
        *draft = changed;
        Ok(reply)
    }

    /// Calls the script, and returns the results of `pcall`. Memory is limited only while it runs.
    fn call(&self, function: Function, eval: &Eval) -> mlua::Result<(bool, Value)> {
        for (name, words) in [("KEYS", &eval.keys), ("ARGV", &eval.arguments)] {
            let table = self.lua.create_table_with_capacity(words.len(), 0)?;
            for word in words {
                table.raw_push(self.lua.create_string(word)?)?;
            }
            self.globals.raw_set(name, table)?;
        }
        self.lua.set_memory_limit(self.ceiling_bytes)?;
        let result = self.protected_call.call(function);
        // 0 removes the limit.
        self.lua.set_memory_limit(0)?;
        result
    }

    /// The reply for an error that the script did not catch.
    fn failure(&self, error: &Value, script: &Script) -> Result<Reply, Abort> {
        let (code, message) = match error {
            // The host functions fail only if the meter stops them or memory runs out.
            Value::Error(_) => return Err(Abort::Exhausted("memory")),
            Value::String(text) if *text == "not enough memory" => {
                return Err(Abort::Exhausted("memory"));
            }
            Value::Table(table) => ("", table.raw_get("err").ok().as_ref().and_then(to_word)),
            other => ("ERR ", to_word(other)),
        };
        let text = match &message {
            Some(message) => [code.as_bytes(), message].concat(),
            None => b"ERR unknown error".to_vec(),
        };
        let origin = format!(" script: {}", hex(&script.digest));
        Ok(Reply::Error([&text, origin.as_bytes()].concat().into()))
    }

    /// Compiles a script, or reuses its compiled form. The inner error is a reply for the client.
    fn compile(&mut self, script: &Script) -> Result<Result<Function, Reply>, Abort> {
        let known =
            self.compiled.get(&script.digest).filter(|(source, _)| *source == script.source);
        let function = match known {
            Some((_, function)) => function.clone(),
            None => {
                if script.source.len() > self.budget.source_bytes {
                    return Err(Abort::Exhausted("size"));
                }
                self.meter.charge((script.source.len() / COMPILED_BYTES_PER_INSTRUCTION) as u64)?;
                // Accept only source text, since unverified bytecode could escape the sandbox.
                let chunk = self.lua.load(&script.source[..]).set_mode(ChunkMode::Text);
                let chunk = chunk.set_name(CHUNK_NAME).set_environment(self.environment.clone());
                match chunk.into_function() {
                    Ok(function) => self.remember(script, function),
                    Err(error) => return Ok(Err(compile_error(error))),
                }
            }
        };
        if script.is_new && !self.scripts.insert(script) {
            return Ok(Err(Reply::error("ERR another script has the same SHA-1 digest")));
        }
        Ok(Ok(function))
    }

    fn remember(&mut self, script: &Script, function: Function) -> Function {
        self.compiled_bytes += script.source.len();
        if self.compiled.len() == MAX_COMPILED_SCRIPTS || self.compiled_bytes > MAX_COMPILED_BYTES {
            self.compiled.clear();
            self.compiled_bytes = script.source.len();
        }
        self.compiled.insert(script.digest, (script.source.clone(), function.clone()));
        function
    }
}

fn compile_error(error: mlua::Error) -> Reply {
    let message = match error {
        mlua::Error::SyntaxError { message, .. } => message,
        other => other.to_string(),
    };
    Reply::error(format!("ERR Error compiling script (new function): {message}"))
}
