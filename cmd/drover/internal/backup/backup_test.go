package backup

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// run runs a backup command against a handler, with an access key in the environment.
func run(t *testing.T, line string, handler http.HandlerFunc) (string, error) {
	t.Helper()
	server := httptest.NewServer(handler)
	defer server.Close()
	client, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	a := cli.NewApp(nil, &out, &out)
	a.CachedClient = client
	a.Getenv = func(name string) string {
		return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
	}

	cmd := NewCommand(a)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(strings.Fields(line))
	err = cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func respond(status int, v any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(v)
	}
}

func TestCredentialsAreSentOnlyWithABucket(t *testing.T) {
	for args, want := range map[string]bool{"s3:https://s3.test/b": true, "/mnt": false, "--every 2h": false} {
		_, err := run(t, "configure "+args, func(w http.ResponseWriter, r *http.Request) {
			var req api.BackupSettingsRequest
			if err := json.NewDecoder(r.Body).Decode(&req); err != nil || (req.Credentials != nil) != want {
				t.Errorf("%s: got %+v, %v", args, req, err)
			}
			respond(http.StatusOK, api.BackupStatus{})(w, r)
		})
		if err != nil {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestIncompleteResultsFail(t *testing.T) {
	partial := api.BackupUpdate{Backup: &api.Backup{Partial: true,
		Volumes: []state.BackupVolume{{Name: "db", Error: "node m2 is down"}}}}
	damaged := api.BackupUpdate{Verification: &api.BackupVerification{
		Errors: []api.BackupVerifyError{{Volume: "db", Error: "wrong hash"}}}}
	cutOff := api.BackupUpdate{Progress: &api.BackupProgress{Operation: "backup", Done: 1, Total: 2}}

	for _, c := range []struct {
		line     string
		response any
		text     string
		err      error
	}{
		{"create", partial, "Volume db was not saved: node m2 is down", cli.ExitCode(1)},
		{"create --json", partial, `"Partial": true`, cli.ExitCode(1)},
		{"verify", damaged, "volume db failed verification: wrong hash", cli.ExitCode(1)},
		{"create", cutOff, "backing up, 1 of 2", api.ErrUnknownOutcome},
	} {
		out, err := run(t, c.line, respond(http.StatusOK, c.response))
		if !errors.Is(err, c.err) || !strings.Contains(out, c.text) {
			t.Errorf("%s: got %q, %v, want %q, %v", c.line, out, err, c.text, c.err)
		}
	}
}
