// The clients of `bin/campaign year`. They only observe; verdicts.py judges their reports.
//
//	client etcd|leak|locks DIRECTORY HOST...
//
// DIRECTORY has ca.pem, and app.pem with a certificate and its key. Each line of input orders one
// day's work, and is answered with a report. The end of the input is answered with the last one.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	requestTimeout = 10 * time.Second
	retryPause     = 50 * time.Millisecond
	probePause     = 100 * time.Millisecond
)

type order struct {
	Day, Count, Batch int
	Seconds           float64
}

type workload interface {
	day(order)
	finish()
}

var (
	started = time.Now()
	ending  atomic.Bool
	mutex   sync.Mutex
	report  = map[string][]any{}
)

func now() float64 { return time.Since(started).Seconds() }

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func note(kind string, value any) {
	mutex.Lock()
	defer mutex.Unlock()
	report[kind] = append(report[kind], value)
}

func printReport() {
	mutex.Lock()
	line := must(json.Marshal(report))
	clear(report)
	mutex.Unlock()
	must(os.Stdout.Write(append(line, '\n')))
}

// spread has the workers do count jobs, and starts none ahead of an even pace.
func spread(count, workers int, seconds float64, job func(worker, number int)) {
	var group sync.WaitGroup
	start := now()
	for worker := range workers {
		group.Go(func() {
			for number := worker; number < count; number += workers {
				due := start + seconds*float64(number-worker)/float64(count)
				time.Sleep(time.Duration((due - now()) * 1e9))
				job(worker, number)
			}
		})
	}
	group.Wait()
}

// probe times single writes until the end. After each, it times what a write needs of the machine
// without any server: a round trip over TCP, and a synced write to a file.
func probe(write func()) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	near := must(net.Dial("tcp", listener.Addr().String()))
	far := must(listener.Accept())
	go io.Copy(far, far)
	file := must(os.OpenFile("/var/tmp/reference", os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600))
	for data := []byte{0}; !ending.Load(); time.Sleep(probePause / 2) {
		start := now()
		write()
		note("latency", now()-start)
		time.Sleep(probePause / 2)
		start = now()
		must(near.Write(data))
		must(near.Read(data))
		must(file.WriteAt(data, 0))
		note("reference", now()-start)
	}
}

// security reads the certificate for each new connection, as etcd's own tools do.
func security() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2] + "/ca.pem")))
	return &tls.Config{
		RootCAs: roots,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			both := must(os.ReadFile(os.Args[2] + "/app.pem"))
			pair, err := tls.X509KeyPair(both, both)
			return &pair, err
		},
	}
}

func hosts() []string { return os.Args[3:] }

func main() {
	workloads := map[string]func() workload{"etcd": newApplication, "leak": newLeak, "locks": newLocks}
	if len(os.Args) < 4 || workloads[os.Args[1]] == nil {
		log.Fatal("usage: client etcd|leak|locks DIRECTORY HOST...")
	}
	work := workloads[os.Args[1]]()
	for input := json.NewDecoder(os.Stdin); input.More(); printReport() {
		var today order
		must(0, input.Decode(&today))
		work.day(today)
	}
	ending.Store(true)
	work.finish()
	printReport()
}
