package apps

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/drover-io/drover/e2e/testbed"
	testimage "github.com/drover-io/drover/internal/testing/image"
)

// observerImage returns an image of ./observer and BusyBox. By default it sleeps, as a pod's sandbox must.
func observerImage(t *testing.T, reportTo string) v1.Image {
	t.Helper()
	program := filepath.Join(t.TempDir(), "observer")
	must(t, testbed.Build("./observer", program))
	busybox, err := exec.LookPath("busybox")
	must(t, err)
	applets, err := run(t.Context(), ".", os.Environ(), busybox, "--list")
	must(t, err)

	links := map[string]string{}
	for _, name := range strings.Fields(applets) {
		links["/bin/"+name] = busybox
	}
	delete(links, "/bin/busybox")

	img, err := testimage.Build(program, testimage.Config{Links: links, Files: map[string]string{"/app/image": "1"},
		Entrypoint: []string{"/bin/env", "ENTRYPOINT=image"}, Cmd: []string{"sleep", "1000d"},
		Env: []string{"PATH=/bin", "APP_IMAGE=image", "REPORT_TO=" + reportTo}})
	must(t, err)
	img, err = testimage.AddHostFiles(img, busybox)
	must(t, err)
	return img
}

// observer is one run of ./observer in a container.
type observer struct {
	Namespace, Name, Pod, Address, Env string

	net.Conn
	client *rpc.Client
	exited atomic.Bool
}

// Read notices the exit, because the RPC client always reads.
func (o *observer) Read(p []byte) (int, error) {
	n, err := o.Conn.Read(p)
	o.exited.Store(err != nil)
	return n, err
}

func (o *observer) ask(ctx context.Context, query string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	var text string
	select {
	case call := <-o.client.Go("Observer.Ask", query, &text, nil).Done:
		return text, call.Error
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// observers has all observers that have started on one platform.
type observers struct {
	node net.IP // replaces <node> in queries

	mu      sync.Mutex
	started []*observer
}

// acceptObservers sorts observers by the node that they connect from, until the listener is closed.
func acceptObservers(l net.Listener, reference, drover *observers) {
	for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
		platform := drover
		if strings.HasPrefix(conn.RemoteAddr().String(), reference.node.String()+":") {
			platform = reference
		}
		go platform.add(conn) // ends with the observer's first line, or with its connection
	}
}

func (p *observers) add(conn net.Conn) {
	o := &observer{Conn: conn}
	line, err := bufio.NewReader(conn).ReadBytes('\n')
	if err != nil || json.Unmarshal(line, o) != nil {
		_ = conn.Close() // the observer fails, and its start is missing
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = conn.Write([]byte{'\n'}) // an error also shows in Read
	o.client = rpc.NewClient(o)
	p.started = append(p.started, o)
}

// in returns the observers of a namespace, in the order of their starts.
func (p *observers) in(namespace string) []*observer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.started), func(o *observer) bool { return o.Namespace != namespace })
}

// ask returns the sorted answers of the running observers with a name. The test itself answers the queries "history",
// about all runs with the name, and "order", about the starts of the names that begin with it.
func (p *observers) ask(ctx context.Context, namespace, name, query string) (string, error) {
	all := p.in(namespace)
	switch query {
	case "history":
		return history(all, name), nil
	case "order":
		return startOrder(all, name), nil
	}

	query = strings.NewReplacer("<node>", p.node.String(), "<ns>", namespace).Replace(query)
	var answers []string
	for _, o := range slices.Concat(all, p.in(clientNamespace)) {
		if o.Name != name || o.exited.Load() {
			continue
		}
		text, err := o.ask(ctx, query)
		if err != nil || text == "" {
			return "", errors.Join(errors.New("no answer"), err)
		}
		answers = append(answers, nameAddresses(text, all))
	}
	slices.Sort(answers)
	return strings.Join(answers, " | "), nil
}

// history tells a replaced pod from a restarted container, and shows the environment of each start.
func history(all []*observer, name string) string {
	var starts []string
	pods, running := map[string]bool{}, 0
	for _, o := range all {
		if o.Name != name {
			continue
		}
		starts, pods[o.Pod] = append(starts, o.Env), true
		if !o.exited.Load() {
			running++
		}
	}
	if len(starts) == 0 {
		return ""
	}

	slices.Sort(starts)
	return fmt.Sprintf("%d running, %d starts in %d pods: %s", running, len(starts), len(pods),
		strings.Join(starts, " | "))
}

func startOrder(all []*observer, prefix string) string {
	var order []string
	for _, o := range all {
		if strings.HasPrefix(o.Name, prefix) {
			order = append(order, o.Name)
		}
	}
	return strings.Join(order, " ")
}

// nameAddresses replaces the addresses of pods in a list with their names, which are the same on both platforms.
func nameAddresses(list string, all []*observer) string {
	list = regexp.MustCompile(`\b\d+([.-]\d+){3}\b`).ReplaceAllStringFunc(list, func(address string) string {
		var owners []string
		for _, o := range all {
			if o.Address == strings.ReplaceAll(address, "-", ".") && !o.exited.Load() {
				owners = append(owners, o.Name)
			}
		}
		if len(owners) == 0 {
			return address
		}
		return "<" + slices.Min(owners) + ">"
	})
	return strings.Join(slices.Sorted(strings.SplitSeq(list, ", ")), ", ")
}
