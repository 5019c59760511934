# shellcheck shell=bash
# The members advertise addresses that the operator cannot reach.
cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
for n in 1 2 3; do member $n --initial-cluster $cluster --advertise-client-urls http://127.0.1.$n:2379; done
gryadkactl status --wait 100s --endpoints 127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379
python3 -c '
import asyncio, itertools
hosts = itertools.cycle(["127.0.0.1", "127.0.0.2", "127.0.0.3"])
async def copy(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
    writer.close()
async def forward(reader, writer):
    far_reader, far_writer = await asyncio.open_connection(next(hosts), 2379)
    await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer), return_exceptions=True)
async def main():
    await (await asyncio.start_server(forward, "127.0.0.9", 2379)).serve_forever()
asyncio.run(main())' &
export GRYADKA_ENDPOINTS=127.0.0.9:2379
# shellcheck disable=SC2086 # A command has several arguments.
run() { gryadkactl $1 --dial-timeout 20s; }
eventually run 'v3 put k old'
run 'v3 put k new'
run 'backup all.backup'

for words in status 'top --count 1 --every 10ms' scrub 'upgrade status' clients; do
  exits 1 '127.0.1.[123]:2379' run "$words"
  run "$words --no-discovery"
done
for words in 'revert k --to 2' 'restore all.backup --merge replace --bump-index 0'; do
  exits 0 'was not checked' run "$words"
  run "--no-discovery $words" >out 2>&1
  if grep 'was not checked' out; then exit 1; fi
done
