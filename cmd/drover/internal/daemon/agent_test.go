package daemon

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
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
