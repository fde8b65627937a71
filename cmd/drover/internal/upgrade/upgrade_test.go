package upgrade

import (
	"cmp"
	"context"
	"debug/elf"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/upgrade"
)

// script is an agent that gives the listed responses to each request, and then repeats the last. A response is a
// body, an *api.Error, or another error for a failed connection.
type script map[string][]any

func (s script) RoundTrip(r *http.Request) (*http.Response, error) {
	request, _, _ := strings.Cut(r.Method+" "+r.URL.Path, "/sha256")
	responses := s[request]
	if len(responses) == 0 {
		responses = []any{api.NewError(api.CodeInternal, "", "unexpected %s", request)}
	} else if len(responses) > 1 {
		s[request] = responses[1:]
	}

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch response := responses[0].(type) {
	case *api.Error:
		w.WriteHeader(response.Status())
	case error:
		return nil, response
	}
	err := json.NewEncoder(w).Encode(responses[0])
	return w.Result(), err
}

// execute runs a command line for at most an hour, and returns its output followed by its error.
func (s script) execute(t *testing.T, line, input string) string {
	path := filepath.Join(t.TempDir(), "drover")
	content, _ := binary.Append(nil, binary.LittleEndian, elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Type: uint16(elf.ET_EXEC), Machine: uint16(elf.EM_X86_64),
		Version: 1})
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	a := cli.NewApp(strings.NewReader(input), &out, &out)
	a.CachedClient, _ = api.New(api.Config{HTTPClient: &http.Client{Transport: s}, Retries: -1})
	cmd := NewCommand(a)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(strings.Fields(strings.ReplaceAll(line, "$FILE", path)))

	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	err := cmd.ExecuteContext(ctx)
	return fmt.Sprintf("%s=> %v", &out, err)
}

func planned(action api.UpgradeAction, errs ...string) []any {
	nodes := []api.UpgradePlanNode{{Name: "s1", Server: true, Action: action}}
	return []any{api.UpgradePlan{Errors: errs, Nodes: nodes}}
}

func progress(status state.UpgradeStatus, reason string, n state.UpgradeNode) state.Upgrade {
	n.ID, n.Name = "1", "s1"
	return state.Upgrade{ID: "a", Status: status, Reason: reason, Nodes: []state.UpgradeNode{n}}
}

func TestCommands(t *testing.T) {
	const read, plan, start = "GET /v1/upgrade", "PUT /v1/upgrade/plan", "PUT /v1/upgrade"
	restarting := state.UpgradeNode{Status: state.UpgradeNodeRestarting}
	running := progress(state.UpgradeRunning, "waiting for a quorum", restarting)
	complete := progress(state.UpgradeComplete, "", state.UpgradeNode{Status: state.UpgradeNodeDone, Version: "2"})
	failed := progress(state.UpgradeFailed, "s1 crashed", state.UpgradeNode{Status: state.UpgradeNodeFailed})
	manual := progress(state.UpgradeComplete, "", state.UpgradeNode{Status: state.UpgradeNodeManual, Reason: "a\nb"})
	away := progress(state.UpgradeComplete, "", state.UpgradeNode{Status: state.UpgradeNodePending, Unreachable: true})
	replaced, rolledBack := running, complete
	replaced.ID, rolledBack.ID, rolledBack.Rollback = "b", "b", true
	refused := errors.New("connection refused")
	members := func(level int) []any {
		return []any{api.MembersResponse{Members: []api.Member{
			{Name: "w2", Status: api.MemberAlive, Level: level}, {Name: "gone", Status: api.MemberLeft},
		}}}
	}

	tests := []struct {
		name, line, input string
		script            script
		want              []string // parts of the output, in order
	}{
		{name: "restarts and elections", script: script{read: {running, refused, api.ErrNoLeader, running, complete}},
			want: []string{"`drover health` reports web: is down", "before-upgrade.snap", "s1: restarting\n",
				"Waiting for a quorum\n", "s1: done, runs 2", "upgrade finalize", "=> <nil>"}},
		{name: "failure", script: script{read: {running, failed}}, want: []string{"=> the upgrade failed: s1 crashed"}},
		{name: "manual", script: script{read: {manual}}, want: []string{"- s1: a b\n", "systemctl", "exit code 2"}},
		{name: "unreachable node", script: script{read: {away}}, want: []string{"they return: s1", "=> <nil>"}},
		{name: "replaced", script: script{read: {running, replaced}}, want: []string{"=> another user has replaced"}},
		{name: "rolled back", script: script{read: {rolledBack}}, want: []string{"=> another user has started a roll"}},
		{name: "interrupt", script: script{read: {running}}, want: []string{"upgrade continues", "exit code 130"}},
		{name: "outage", script: script{read: {running, refused}}, want: []string{"retrying", "=> cannot follow"}},
		{name: "new leader", script: script{start: {api.ErrNotFound, struct{}{}}, read: {complete}},
			want: []string{"uploading again", "=> <nil>"}},
		{name: "files keep vanishing", script: script{start: {api.ErrNotFound}}, want: []string{"=> not found"}},
		{name: "plan with errors", script: script{plan: planned(api.UpgradeImpossible, "no quorum")},
			want: []string{"=> the upgrade cannot start:\n  - no quorum"}},
		{name: "nothing to do", script: script{plan: planned(api.UpgradeUnchanged), read: {api.ErrNotFound}},
			want: []string{"No node would change.\n=> <nil>"}},
		{name: "only by hand", script: script{plan: planned(api.UpgradeManually), read: {api.ErrNotFound}},
			want: []string{"No node would change.", "exit code 2"}},
		{name: "repeat", script: script{plan: planned(api.UpgradeUnchanged), read: {failed, complete}},
			want: []string{"is complete", "=> <nil>"}},
		{name: "old worker", line: "--from $FILE --dry-run",
			script: script{"GET /v1/agent/members": members(feature.MinLevel - 1)},
			want:   []string{"=> first upgrade these nodes to Drover 0.7.0", ": w2\n", "systemctl"}},
		{name: "dry run", line: "--from $FILE --dry-run --yes", want: []string{"nothing was changed.\n=> <nil>"}},
		{name: "declined", line: "--from $FILE", input: "n\n", want: []string{"[y/N] => canceled"}},
		{name: "detach", line: "--from $FILE --detach", input: "y\n", want: []string{"--watch`.\n=> <nil>"}},

		{name: "status", line: "status", script: script{read: {failed}}, want: []string{"s1 crashed", "rollback"}},
		{name: "status as JSON", line: "status --json", script: script{read: {failed}}, want: []string{`"ID": "a"`}},
		{name: "finalize", line: "finalize", input: "y\n", script: script{read: {away}},
			want: []string{"not been upgraded yet: s1", "Finalized"}},
		{name: "finalize warns", line: "finalize", input: "n\n",
			script: script{read: {away}, "GET /v1/overview": {shortNamesWarning()}},
			want:   []string{"Warning: shop: loses names", "Allow: drover namespace apply"}},
		{name: "finalize early", line: "finalize", script: script{read: {running}}, want: []string{"in progress"}},
		{name: "roll back", line: "rollback --yes", script: script{read: {failed, rolledBack}},
			want: []string{"The rollback is complete.\n=> <nil>"}},
		{name: "roll back again", line: "rollback", script: script{read: {rolledBack}}, want: []string{"already"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ok, down := []any{struct{}{}}, state.Problem{Subject: state.Subject{Name: "web"}, What: "is down"}
			s := script{plan: planned(api.UpgradeNow), start: ok, start + "/finalize": ok, start + "/rollback": ok,
				"GET /v1/overview":      {state.Overview{Problems: []state.Problem{down}}},
				"GET /v1/agent/members": members(feature.MinLevel),
				"GET /v1/status/access": {api.AccessInfo{Level: state.MaxLevel}}}
			maps.Copy(s, tt.script)

			simtime.Test(t, func(t *testing.T) {
				got := s.execute(t, cmp.Or(tt.line, "--from $FILE --yes"), tt.input)
				rest, found := got, false
				for _, want := range tt.want {
					if _, rest, found = strings.Cut(rest, want); !found {
						t.Fatalf("want %q in:\n%s", want, got)
					}
				}
			})
		})
	}
}

func shortNamesWarning() *state.Overview {
	return &state.Overview{Warnings: []state.Problem{{
		Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "namespace", Name: "shop"}, What: "loses names",
		Suggestions: []state.Suggested{{Text: "Allow", Command: "drover namespace apply"}},
	}}}
}

func TestFinalizeWaitsForTheLevel(t *testing.T) {
	old, raised := api.AccessInfo{Level: 4, PendingLevel: 5}, api.AccessInfo{Level: 5} // below that of the CLI
	for want, levels := range map[time.Duration][]any{
		0:                          {api.AccessInfo{}},
		2 * time.Second:            {old, old, raised},
		levelTimeout + time.Second: {old},
	} {
		simtime.Test(t, func(t *testing.T) {
			s := script{
				"GET /v1/upgrade":          {state.Upgrade{Status: state.UpgradeComplete}},
				"PUT /v1/upgrade/finalize": {struct{}{}},
				"GET /v1/status/access":    levels,
			}

			started := time.Now()
			got := s.execute(t, "finalize --yes", "")
			if took := time.Since(started); took != want || strings.Contains(got, "stays at") != (want > levelTimeout) {
				t.Errorf("took %s, want %s:\n%s", took, want, got)
			}
		})
	}
}

func TestStatus(t *testing.T) {
	failed := progress(state.UpgradeFailed, "no quorum", state.UpgradeNode{})
	lateFailure := progress(state.UpgradeFinalized, "", state.UpgradeNode{Status: state.UpgradeNodeFailed})
	overview := state.Overview{Warnings: []state.Problem{{Subject: upgrade.HelpersSubject(), Why: "Jobs: web."}}}

	for _, tt := range []struct {
		line    string
		upgrade state.Upgrade
		want    string
	}{
		{"status", failed, "exit code 1"},
		{"status --json", failed, "exit code 1"},
		{"status", lateFailure, "exit code 1"},
		{"status --watch", failed, "=> <nil>"},
		{"status", progress(state.UpgradeComplete, "", state.UpgradeNode{}), "Jobs: web.\n=> <nil>"},
	} {
		simtime.Test(t, func(t *testing.T) {
			s := script{"GET /v1/upgrade": {tt.upgrade}, "GET /v1/overview": {overview}}
			if got := s.execute(t, tt.line, ""); !strings.HasSuffix(got, tt.want) {
				t.Errorf("%s: want %q at the end of:\n%s", tt.line, tt.want, got)
			}
		})
	}
}
