//! The upper bound that the HTTP library sets on this machine: a server whose reads return a
//! constant, and whose writes pass through one no-op actor.

use std::io;

use actix::{Actor, Addr, Context, Handler, Message};
use actix_web::dev::ServerHandle;
use actix_web::{App, HttpResponse, HttpServer, web};
use bytes::Bytes;

/// A no-op HTTP server in this process.
pub struct Limits {
    handle: ServerHandle,
    /// The server's base URL.
    pub url: String,
}

struct Nothing;

impl Actor for Nothing {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "usize")]
struct Write(Bytes);

impl Handler<Write> for Nothing {
    type Result = usize;

    fn handle(&mut self, Write(bytes): Write, _: &mut Context<Self>) -> usize {
        bytes.len()
    }
}

/// The number of HTTP worker threads. The measured bound is therefore for a single thread.
const WORKERS: usize = 1;

impl Limits {
    /// Starts the server. GET returns 100 bytes, and PUT sends the body to an actor.
    pub fn start() -> io::Result<Limits> {
        let actor = web::Data::new(Nothing.start());
        let server = HttpServer::new(move || {
            App::new().app_data(actor.clone()).service(
                web::resource("/{key}").route(web::get().to(get)).route(web::put().to(put)),
            )
        });
        let server = server.workers(WORKERS).disable_signals().bind(("127.0.0.1", 0))?;
        let url = format!("http://{}", server.addrs()[0]);
        let server = server.run();
        let handle = server.handle();
        actix::spawn(async { drop(server.await) });
        Ok(Limits { handle, url })
    }
}

impl Drop for Limits {
    fn drop(&mut self) {
        // The command is sent immediately, and the future only waits for its completion.
        drop(self.handle.stop(false));
    }
}

async fn get() -> HttpResponse {
    static VALUE: [u8; 100] = [b'v'; 100];
    HttpResponse::Ok().content_type("application/octet-stream").body(Bytes::from_static(&VALUE))
}

async fn put(body: Bytes, actor: web::Data<Addr<Nothing>>) -> HttpResponse {
    match actor.send(Write(body)).await {
        Ok(_) => HttpResponse::NoContent().finish(),
        Err(_) => HttpResponse::ServiceUnavailable().finish(),
    }
}
