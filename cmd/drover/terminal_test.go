package main

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/termtext"
	"github.com/drover-io/drover/internal/testing/tier"
)

const (
	// controls sets the title, clears the screen, changes the color, returns the cursor and reverses the text.
	controls = "\x1b]0;CANARY\a\u009b2J\x1b[35m\r\u202eend"
	// controlsQuoted is controls, escaped for an HCL string.
	controlsQuoted = `\u001b]0;CANARY\u0007\u009b2J\u001b[35m\u000d\u202eend`
)

// clusterWithControlChars returns a cluster with a job and a variable, both named "odd", that contain control
// characters.
func clusterWithControlChars(t *testing.T) *storyCluster {
	t.Helper()
	h := newStoryCluster(t).ready()
	text := jobSpec("odd", "service", 1, `stdout = "`+controlsQuoted+`"`+"\n"+`stderr = "`+controlsQuoted+`"`)
	text = strings.Replace(text, `driver = "fake"`, `driver = "fake"`+"\n"+`meta { note = "`+controlsQuoted+`" }`, 1)
	h.must("job", "run", h.file("odd.hcl", "# \x1b[2J\n"+text))
	h.must("var", "put", "odd", "note="+controls)
	return h
}

// readOnlyProxy returns the URL of a proxy to the agent that rejects writes with a message that contains control
// characters.
func (h *storyCluster) readOnlyProxy() string {
	proxy := h.proxy()
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return serveHTTP(h.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			proxy.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(api.NewError(api.CodeInvalid, "", "%s", controls))
	}))
}

// linesToEscape returns command lines that make cmd print user-supplied text.
func linesToEscape(cmd *cobra.Command, address string) [][]string {
	words := strings.Fields(cmd.CommandPath())[1:]
	lines := [][]string{slices.Concat(words, []string{"--" + controls})}
	// These commands modify the host, write files, or print raw bytes.
	skipped := []string{"ui", "debug", "save", "cp", "port-forward", "logs", "exec"}
	if cmd.Annotations[cli.AnnotationOffline] != "" || cmd.HasSubCommands() || slices.Contains(skipped, cmd.Name()) {
		return lines
	}
	words = append(words, "--address", address)
	for range strings.Count(cmd.Use, " <") + min(1, strings.Count(cmd.Use, " [job")+strings.Count(cmd.Use, " [alloc")) {
		words = append(words, "odd")
	}
	lines = append(lines, words)
	for flag, value := range map[string]string{"json": "true", "output": "yaml", "template": "{{.}}", "hcl": "true"} {
		if cmd.Flags().Lookup(flag) != nil {
			lines = append(lines, slices.Concat(words, []string{"--" + flag + "=" + value}))
		}
	}
	return lines
}

func TestNoCommandPrintsControlCharacters(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inVirtualTime(t, func(t *testing.T) {
		h := clusterWithControlChars(t)
		address := h.readOnlyProxy()
		var wg sync.WaitGroup
		var shown lockedBuffer
		running := make(chan struct{}, 8)
		cli.Walk(newRoot(cli.NewApp(nil, nil, nil)), func(cmd *cobra.Command) {
			for _, line := range linesToEscape(cmd, address) {
				running <- struct{}{}
				wg.Go(func() {
					defer func() { <-running }()
					// Some commands run until they are interrupted.
					ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
					defer cancel()
					text := h.runIn(ctx, "", line...).all()
					if strings.ContainsFunc(text, termtext.Unsafe) {
						t.Errorf("%q prints %q", line, text)
					}
					_, _ = shown.Write([]byte(text))
				})
			}
		})
		wg.Wait()
		if n := strings.Count(shown.String(), "CANARY"); n < 100 {
			t.Errorf("the commands print the text only %d times", n)
		}
	})
}

func TestEscapingKeepsValues(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := clusterWithControlChars(t)
		for format, decode := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
			var v struct {
				Items map[string]string `yaml:"Items"`
			}
			if err := decode([]byte(h.must("var", "get", "-o", format, "odd")), &v); err != nil ||
				v.Items["note"] != controls {
				t.Errorf("%s: %q, %v", format, v.Items, err)
			}
		}
		for _, line := range [][]string{
			{"var", "get", "--item", "note", "odd"}, {"alloc", "logs", "--stdout", "odd"},
			{"alloc", "logs", "--stderr", "odd"}, {"alloc", "fs", "cat", "odd", "alloc/logs/t.stdout"},
		} {
			if got := h.run(line...).all(); !strings.Contains(got, controls) {
				t.Errorf("%q writes %q to a pipe", line, got)
			}
			tty, shown := openTerminal(t)
			execute(t.Context(), h.app(strings.NewReader(""), tty, tty), line)
			if err := tty.Close(); err != nil {
				t.Error(err)
			}
			want := strings.Replace(controlsQuoted, `\u001b[35m`, "\x1b[35m", 1) + "\x1b[0m"
			if got := shown(); !strings.Contains(got, want) {
				t.Errorf("%q writes %q to a terminal, want %q", line, got, want)
			}
		}
		if got := h.must("job", "status", "--force-color", "odd"); !strings.Contains(got, "\x1b[32mrunning\x1b[0m") {
			t.Errorf("no color in %q", got)
		}
	})
}

// TestCommandsDoNotWriteToStdio checks that commands write only to the app's streams, which escape control characters.
func TestCommandsDoNotWriteToStdio(t *testing.T) {
	files, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	direct := regexp.MustCompile(`os\.Std(out|err)|fmt\.Print|diags\.WriteTo\(a\.`)
	for _, f := range files {
		name := f.Name()
		if strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") && name != "main.go" {
			if text, err := os.ReadFile(name); err != nil || direct.Match(text) {
				t.Errorf("%s: use app.out, app.err or app.printDiagnostics, not %s (%v)", name, direct.Find(text), err)
			}
		}
	}
}
