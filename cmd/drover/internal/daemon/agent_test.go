package daemon

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestEveryAgentFlagIsInTheTable guards the bridge between flags and configuration.
func TestEveryAgentFlagIsInTheTable(t *testing.T) {
	cmd := NewAgentCommand(cli.NewApp(nil, nil, nil))
	for _, k := range config.Keys() {
		if k.Flag != "" && cmd.Flags().Lookup(k.Flag) == nil {
			t.Errorf("--%s is no flag of the agent", k.Flag)
		}
	}
	if err := cmd.ParseFlags([]string{"--retry-join", "a", "--retry-join", "b", "--server", "--node",
		"n"}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(givenKeys(cmd.Flags())); got != "[{node n} {server true} {retry-join a} {retry-join b}]" {
		t.Error(got)
	}
}
