package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// TestAgentFlagsMatchConfigKeys checks that every configuration key with a flag name is registered and parsed.
func TestAgentFlagsMatchConfigKeys(t *testing.T) {
	cmd := NewAgentCommand(cli.NewApp(nil, nil, nil))
	for _, k := range config.Keys() {
		if k.Flag != "" && cmd.Flags().Lookup(k.Flag) == nil {
			t.Errorf("the agent command has no flag --%s", k.Flag)
		}
	}
	if err := cmd.ParseFlags([]string{"--retry-join", "a", "--retry-join", "b", "--server", "--node",
		"n"}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(changedConfigFlags(cmd.Flags())); got != "[{node n} {server true} {retry-join a} "+
		"{retry-join b}]" {
		t.Error(got)
	}
}

func TestApplyClientSetting(t *testing.T) {
	for _, c := range []struct {
		file, role          string
		serverOnly, refused bool
	}{
		{"", state.RoleAny, false, false},
		{"client { enabled = true }", state.RoleServer, false, false},
		{"client { enabled = false }", state.RoleAny, true, false},
		{"client { enabled = false }", state.RoleWorker, true, true},
	} {
		path := filepath.Join(t.TempDir(), "agent.hcl")
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		m := &agent.Membership{Role: c.role}
		err := applyRoleSettings(config.Sources{Files: []string{path}}, m)
		if m.ServerOnly != c.serverOnly || (err != nil) != c.refused {
			t.Errorf("%+v: got ServerOnly %t and error %v", c, m.ServerOnly, err)
		}
	}
}

func TestDisabledServerJoinsAsWorker(t *testing.T) {
	path := filepath.Join(t.TempDir(), "agent.hcl")
	if err := os.WriteFile(path, []byte("server { enabled = false }"), 0o600); err != nil {
		t.Fatal(err)
	}

	for flag, want := range map[string]string{state.RoleAny: state.RoleWorker, state.RoleServer: state.RoleServer} {
		m := &agent.Membership{Token: "invitation", Role: flag}
		if err := applyRoleSettings(config.Sources{Files: []string{path}}, m); err != nil || m.Role != want {
			t.Errorf("flag %q: got role %q and error %v, want %q", flag, m.Role, err, want)
		}
	}
}
