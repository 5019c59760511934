// One member: its process and its files, which are in the round's working directory.

package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"
)

type member struct {
	name               string
	clientURL, peerURL string
	peerPort           int
	// Each member runs under its own group ID, so that a firewall rule can match its connections.
	group   uint32
	program string
	flags   []string
	// Whether it was added to the running cluster.
	wasAdded bool

	process *exec.Cmd
	exited  chan struct{}
	// The first exit that the driver did not cause.
	crash error
}

func (m *member) start() {
	log.Printf("starting %s with %s", m.name, m.program)
	output, err := os.OpenFile(m.name+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must(err)
	defer output.Close()
	process, exited := exec.Command(m.program, m.flags...), make(chan struct{})
	if m.wasAdded {
		process.Args = append(process.Args, "--initial-cluster-state=existing")
	}
	process.Env, process.Stderr = []string{}, output
	process.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: m.group}}
	must(process.Start())
	go func() {
		process.Wait()
		close(exited)
	}()
	m.process, m.exited = process, exited
}

func (m *member) signal(signal syscall.Signal) {
	log.Printf("sending %s the signal %q", m.name, signal)
	m.process.Process.Signal(signal)
}

// kill ends the process, if there is one, and records whether it had crashed before.
func (m *member) kill() { m.end(false) }

// end is like kill. If mayExit is set, a clean exit is not a crash.
func (m *member) end(mayExit bool) {
	if m.process == nil {
		return
	}
	m.signal(syscall.SIGKILL)
	<-m.exited
	state := m.process.ProcessState
	wasKilled := state.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
	if !wasKilled && !(mayExit && state.Success()) && m.crash == nil {
		m.crash = fmt.Errorf("%s ended with %v", m.name, state)
	}
	m.process = nil
}

// terminate shuts the member down cleanly.
func (m *member) terminate() error {
	// A process that has only just started does not handle the signal yet.
	if err := m.awaitReady(); err != nil {
		return err
	}
	m.signal(syscall.SIGTERM)
	defer m.end(true)
	return await(m.name+" to shut down", m.exited)
}

// awaitReady waits until the member serves linearizable reads and votes.
func (m *member) awaitReady() error {
	return retry(m.name+" to be ready", func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.clientURL+"/readyz", nil)
		must(err)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("/readyz returned %s", response.Status)
		}
		return nil
	})
}

// call uses a new connection, because an old one may still be backing off after a restart.
func (m *member) call(request func(*clientv3.Client) error) error {
	client := connect(m.clientURL)
	defer client.Close()
	return request(client)
}

func (m *member) wipe() { must(os.RemoveAll(m.name)) }

// corrupt inverts a byte in the first frame of the store's oldest segment.
func (m *member) corrupt() {
	const offset = 45
	segments, err := filepath.Glob(m.name + "/member/gryadka/store/*.log")
	must(err)
	file, err := os.OpenFile(segments[0], os.O_RDWR, 0)
	must(err)
	defer file.Close()
	var data [1]byte
	_, err = file.ReadAt(data[:], offset)
	must(err)
	_, err = file.WriteAt([]byte{^data[0]}, offset)
	must(err)
}

// repairs counts the repairs that the member has finished.
func (m *member) repairs() int {
	logs, err := os.ReadFile(m.name + ".log")
	must(err)
	return bytes.Count(logs, []byte("the store is repaired"))
}
