package manual

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/image"
)

// exampleResult describes what the commands in an example's header must do, other than succeed.
type exampleResult struct {
	file     string // name without its extension
	contains string // selects the commands
	code     int    // exit code
	prints   string // pattern; a command that must succeed is retried until its output matches
}

var exampleResults = []exampleResult{
	{"artifact", "alloc logs", 0, "hello version 1"},
	{"autoscale", "scaling-events", 0, `requests [\d.]+/s, target 4/s`},
	{"canary", "grep -c", 0, `^1?\d$`},
	{"checks", "alloc checks", 0, `(?s)passing.*passing`},
	{"compose", "alloc logs", 0, "listens on :8123"},
	{"connect", "curl", 0, `"127.0.0.1:8080":\{"Alloc"`},
	{"database", "alloc logs", 0, "started 2 times"},
	{"failures", "alloc status", 0, "exit code 1"},
	{"ingress", "curl", 0, `"Version":"1"`},
	{"kubernetes/guestbook", "curl", 0, "- Ann was here"},
	{"language", "job plan", 1, "worker-large"},
	{"placement", "job plan", 1, "web"},
	{"postgres", "TABLE notes'", 0, "hello"},
	{"preemption", "job plan", 1, "priority 20"},
	{"rollout", "crash=1s", 1, "simulated crash"},
	{"shop", "curl", 0, `"cache:6379":\{"Alloc".*"db:5432":\{"Alloc"`},
	{"sticky", "alloc logs", 0, "started 2 times"},
	{"system", "drover ps", 0, `(?s)(running.*){3}`},
	{"templates", "fs cat", 0, `"workers": \d+`},
	{"traefik", "curl", 0, `"Version":"1"`},
	{"volumes", "alloc logs", 0, "started by diary"},
}

var (
	exampleHeader = regexp.MustCompile(`\A(#.*\n)+`)
	headerCommand = regexp.MustCompile(`(?m)^#   (.*\n)`)
	serviceIP     = regexp.MustCompile(`(?m)^Address *= *([\d.]+)`)
)

// examples runs the commands in the header comment of every example, after the setup that examples/README.md describes.
func examples(l *lab, _ section) {
	members := l.form(asService, 3)
	n1 := members[0]
	for _, m := range members {
		m.sh("cp " + env.bin + "/hello /usr/local/bin/hello") // also ../bin/hello, seen from the home directory
	}
	saveImage(n1)
	n1.sh("drover image import app.tar --name hello:1")
	n1.importStandIn("busybox:1.36", image.Config{Entrypoint: []string{}}, "/bin/sh", "/bin/sleep", "/bin/busybox")
	n1.importStandIn("redis:7", image.Config{Entrypoint: []string{}}, "/bin/redis-server")
	n1.sh("cd /var/lib/home && rm -r ./*") // the files of testdata/home
	home := filepath.Join(n1.Dir, "home")
	l.check(os.CopyFS(home, os.DirFS("../../examples")))
	l.values["<node>"] = members[1].Name
	l.values["<other node>"] = members[2].Name
	l.values["<second node>"] = members[2].Name
	l.values["<third node>"] = n1.Name
	l.values["<node address>"] = members[1].IP.String()
	l.values["<allocation>"] = "hello"
	l.values["<url>"] = l.serveFiles(home)

	files, err := filepath.Glob("../../examples/*.nomad.hcl")
	l.check(err)
	files = append(files, "../../examples/stack/web.nomad.hcl", "../../examples/compose.yml",
		"../../examples/kubernetes/guestbook.yaml")
	t := l.t
	for _, file := range files {
		name, _, _ := strings.Cut(strings.TrimPrefix(file, "../../examples/"), ".")
		t.Run(name, func(sub *testing.T) {
			l.t = sub
			defer func() { l.t = t }()
			n1.sh("for job in $(drover job list -o name); do drover job delete $job; done; true")
			if name == "postgres" {
				importPostgres(n1, postgresDir(l))
			}
			for _, c := range headerCommands(l, file) {
				runExampleCommand(n1, name, c)
			}
		})
	}
}

// headerCommands returns the commands in a file's header comment, which are its indented lines.
func headerCommands(l *lab, file string) []command {
	text, err := os.ReadFile(file)
	l.check(err)
	script := ""
	for _, match := range headerCommand.FindAllSubmatch(exampleHeader.Find(text), -1) {
		script += string(match[1])
	}
	commands := parsePage(filepath.Base(file), "```sh\n"+script+"```")
	if len(commands) == 0 {
		l.t.Fatal("the header comment has no commands")
	}
	return commands
}

func runExampleCommand(m *machine, file string, c command) {
	l := m.lab
	l.t.Logf("%s# %s", m.Name, c.code())
	if strings.Contains(c.code(), "file:///srv/") {
		return // the machines share /srv with the host; the tests in e2e run file:// images
	}
	var want exampleResult
	for _, r := range exampleResults {
		if r.file == file && strings.Contains(c.code(), r.contains) {
			want = r
		}
	}
	script := l.fill(c.text)
	switch {
	case follows.MatchString(c.code()):
		m.follow(c)
	case want.code == 0 && want.prints != "":
		m.shows(script, want.prints)
	default:
		out, code := m.exit(script)
		if code != want.code || !regexp.MustCompile(want.prints).MatchString(out) {
			l.t.Fatalf("exit code %d, want %d and output that matches %q:\n%s", code, want.code, want.prints, out)
		}
		if match := serviceIP.FindStringSubmatch(out); match != nil {
			l.values["<service address>"] = match[1]
		}
	}
}

// serveFiles serves a directory to the machines until the test finishes, and returns its URL.
func (l *lab) serveFiles(dir string) string { return l.serve(http.FileServer(http.Dir(dir))) }

// serve starts an HTTP server that all machines reach, and returns its URL.
func (l *lab) serve(h http.Handler) string {
	listener, err := net.Listen("tcp", net.JoinHostPort(l.wire.HostIP().String(), "0"))
	l.check(err)
	server := &http.Server{Handler: h, ReadHeaderTimeout: waitTimeout}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	l.t.Cleanup(func() { _ = server.Close() })
	return "http://" + listener.Addr().String()
}
