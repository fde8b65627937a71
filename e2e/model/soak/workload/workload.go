package workload

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Status is the response to GET for any path without another meaning.
type Status struct {
	Namespace string
	AllocID   string
	Port      string // the label of the port that received the request
	Release   string
	Ready     bool // whether GET /health succeeds
	// Sees holds SECRET and the files in the task's local directory, by name. Files named *.conf are read at start and
	// on Reload, files named *.live for each request.
	Sees map[string]string
}

// Program is one run of a task.
type Program struct {
	*http.ServeMux
	Stdout io.Writer // receives the lines of PUT /print/LINE

	env     map[string]string
	path    func(string) string
	started time.Time
	warmUp  time.Duration

	mu      sync.Mutex
	loaded  map[string]string
	failing bool
}

// Start starts a run. path translates the task's paths to paths of this process. If the run exits immediately, Start
// returns a nil Program, and an error if the run failed.
func Start(env map[string]string, path func(string) string) (*Program, error) {
	prepared := filepath.Join(path(env["NOMAD_ALLOC_DIR"]), "data", "prepared")
	if env["ROLE"] == "once" {
		return nil, os.WriteFile(prepared, nil, 0o644)
	}
	if env["ROLE"] == "init" {
		return nil, appendLine(filepath.Join(filepath.Dir(prepared), "order"), env["NOMAD_TASK_NAME"], false)
	}
	if env["ROLE"] == "exit" {
		return nil, nil
	}
	if env["BROKEN"] == "crash" {
		return nil, errors.New("this release crashes at start")
	}
	if _, err := os.Stat(prepared); err != nil && env["PREPARED"] != "" {
		return nil, fmt.Errorf("started before the prestart task: %w", err)
	}
	warmUp, err := time.ParseDuration(cmp.Or(env["WARM_UP"], "0s"))
	if err != nil {
		return nil, fmt.Errorf("parse WARM_UP: %w", err)
	}
	p := &Program{ServeMux: http.NewServeMux(), Stdout: os.Stdout, env: env, path: path, started: time.Now(),
		warmUp: warmUp}
	p.HandleFunc("GET /", p.status)
	p.HandleFunc("GET /health", p.health)
	p.HandleFunc("POST /grpc.health.v1.Health/Check", p.grpcHealth)
	p.HandleFunc("PUT /failing/{value}", p.setFailing)
	p.HandleFunc("GET /records", p.records)
	p.HandleFunc("PUT /records/{record}", p.store)
	p.HandleFunc("PUT /print/{line}", func(_ http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(p.Stdout, r.PathValue("line"))
	})
	p.Reload()
	return p, nil
}

// portHeader passes the label of a port to the handlers.
const portHeader = "Workload-Port"

// Handlers returns a handler for each address on which the run must listen.
func (p *Program) Handlers() map[string]http.Handler {
	all := map[string]http.Handler{}
	if p.env["ROLE"] == "server" {
		all[":"+p.env["NOMAD_PORT_http"]] = p
	}

	for pair := range strings.FieldsSeq(p.env["LISTEN"]) {
		label, addr, _ := strings.Cut(pair, "=")
		all[addr] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set(portHeader, label)
			p.ServeHTTP(w, r)
		})
	}
	return all
}

// Protocols returns the protocols with which to serve the Handlers.
func (p *Program) Protocols() *http.Protocols {
	var all http.Protocols
	all.SetHTTP1(true)
	all.SetUnencryptedHTTP2(p.env["GRPC"] != "")
	return &all
}

// Reload rereads the configuration files. It handles SIGHUP.
func (p *Program) Reload() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loaded = p.read(".conf")
}

// read returns the contents of the files with the given extension, by name. If a file cannot be read, its content is
// the error message.
func (p *Program) read(ext string) map[string]string {
	dir := p.path(p.env["NOMAD_TASK_DIR"])
	files := map[string]string{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		files[dir] = err.Error()
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ext {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			data = []byte(err.Error())
		}
		files[e.Name()] = strings.TrimSpace(string(data))
	}
	return files
}

func (p *Program) ready() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.failing && p.env["BROKEN"] == "" && time.Since(p.started) >= p.warmUp
}

func (p *Program) status(w http.ResponseWriter, r *http.Request) {
	s := Status{AllocID: p.env["NOMAD_ALLOC_ID"], Release: p.env["RELEASE"], Ready: p.ready(),
		Namespace: p.env["NOMAD_NAMESPACE"], Port: r.Header.Get(portHeader), Sees: p.read(".live")}
	s.Sees["SECRET"] = p.env["SECRET"]
	p.mu.Lock()
	maps.Copy(s.Sees, p.loaded)
	p.mu.Unlock()
	_ = json.NewEncoder(w).Encode(s) // the client reports a truncated response
}

func (p *Program) health(w http.ResponseWriter, _ *http.Request) {
	if !p.ready() {
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	}
}

// grpcHealth encodes its response itself, because the gRPC library would add megabytes to every task.
func (p *Program) grpcHealth(w http.ResponseWriter, r *http.Request) {
	const serving, notServing, serviceUnknown = 1, 2, 3
	status := byte(serving)
	if request, err := io.ReadAll(r.Body); err != nil || !strings.HasSuffix(string(request), p.env["GRPC"]) {
		status = serviceUnknown
	} else if !p.ready() {
		status = notServing
	}

	w.Header().Set("Content-Type", "application/grpc")
	_, _ = w.Write([]byte{0, 0, 0, 0, 2, 1 << 3, status}) // uncompressed, 2 bytes long, field 1
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}

func (p *Program) setFailing(_ http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failing = r.PathValue("value") == "true"
}

// recordFile returns the file of records in the directory that an environment variable names.
func (p *Program) recordFile(variable string) string {
	return filepath.Join(p.path(p.env[variable]), "records")
}

func (p *Program) records(w http.ResponseWriter, r *http.Request) {
	data, err := os.ReadFile(p.recordFile(cmp.Or(r.FormValue("in"), "DATA")))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(data) // the client reports a truncated response
}

// store appends a record. It syncs only if SYNC is set: a simulated reboot keeps the host's page cache, but not that of
// a pool volume or a CSI volume.
func (p *Program) store(w http.ResponseWriter, r *http.Request) {
	var err error
	if p.env["WAL"] != "" {
		err = p.appendRecord("WAL", r.PathValue("record"))
	}
	if err == nil {
		err = p.appendRecord("DATA", r.PathValue("record"))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (p *Program) appendRecord(variable, record string) error {
	return appendLine(p.recordFile(variable), record, p.env["SYNC"] != "")
}

func appendLine(file, line string, durable bool) error {
	f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}

	_, err = f.WriteString("\n" + line + "\n") // a full disk may have cut off the last line
	if err == nil && durable {
		err = errors.Join(f.Sync(), syncDir(filepath.Dir(f.Name())))
	}
	return errors.Join(err, f.Close())
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
