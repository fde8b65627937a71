package node

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func TestNodeListKeepsAddressOnNarrowTerminal(t *testing.T) {
	l := nodeList(StatusOptions{})
	l.Items = []api.NodeListItem{{ID: "1aceb72a", Name: "worker-12", Address: "192.168.177.111"}}
	l.Columns = append(l.Columns, roleColumns(map[string]string{"1aceb72a": "worker"}, true)...)

	var out strings.Builder
	if err := l.WriteTable(&cli.Screen{Writer: &out, Width: 80}, false); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "192.168.177.111") {
		t.Errorf("the address is cut off:\n%s", &out)
	}
}
