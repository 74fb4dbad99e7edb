//! Measures TCP on loopback with and without [`FaultyStream`], while no fault is active. There is no TLS, which would
//! hide the difference. The bare socket is measured twice, to show the noise.

use std::io;
use std::time::Instant;

use muster_chaos_inject::{Effects, FaultyStream, Socket};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const ROUNDS: usize = 301;
const MESSAGES: u128 = 500;

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let wrap = |socket| FaultyStream::new(socket, Effects::default());
    for bytes in [100, 16 << 10] {
        let mut cases = [("bare", Vec::new()), ("wrapped", Vec::new()), ("bare again", Vec::new())];
        for _ in 0..ROUNDS {
            for (name, times) in &mut cases {
                let from = TcpStream::connect(listener.local_addr()?).await?;
                from.set_nodelay(true)?;
                let (to, _) = listener.accept().await?;
                times.push(match *name {
                    "wrapped" => nanos_per_message(wrap(from), wrap(to), bytes).await?,
                    _ => nanos_per_message(from, to, bytes).await?,
                });
            }
        }
        for (name, mut times) in cases {
            times.sort_unstable();
            let [low, median, high] = [1, 2, 3].map(|quartile| times[ROUNDS * quartile / 4]);
            println!("{bytes} bytes, {name}: median {median} ns, quartiles {low} and {high}");
        }
    }
    Ok(())
}

async fn nanos_per_message(mut from: impl Socket, mut to: impl Socket, bytes: usize) -> io::Result<u128> {
    let mut message = vec![0; bytes];
    let began = Instant::now();
    for _ in 0..MESSAGES {
        // TLS writes vectors.
        let sent = from.write_vectored(&[io::IoSlice::new(&message)]).await?;
        to.read_exact(&mut message[..sent]).await?;
    }
    Ok(began.elapsed().as_nanos() / MESSAGES)
}
