package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
)

// The private address of a node behind a home router is of no use to a proxy in the cloud.
func TestCatalogListsReachableAddressesAcrossSites(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec,
		Sites: []testbed.SiteOptions{
			{Name: "aws", Kind: testbed.Cloud, Machines: []string{"m1"}},
			{Name: "house", Kind: testbed.Home, Machines: []string{"m2"}},
		}})
	cloud, house := bed.Nodes[0], bed.Nodes[1]
	if err := bed.CheckEncryption(); err != nil {
		t.Skip(err)
	}

	for _, mode := range []string{"host", "bridge"} {
		command(t, cloud, 0, "job", "run", helloJob{
			ID: mode, Count: 1, Node: house.Name, Network: fmt.Sprintf("mode = %q\nport \"http\" {}", mode),
			Group: fmt.Sprintf("service {\nname = %q\nport = \"http\"\n}\n", mode),
		}.file(t))

		eventually(t, 15*time.Second, "the listed address responds in mode "+mode, func(ctx context.Context) error {
			return callFromCatalog(ctx, cloud, mode)
		})
	}
}

// callFromCatalog sends a request from a node to the only instance that its catalog lists for a service.
func callFromCatalog(ctx context.Context, n *testbed.Node, service string) error {
	out, err := n.Run(ctx, "curl", "-sS", "--noproxy", "*", "http://127.0.0.1:8500/v1/catalog/service/"+service)
	if err != nil {
		return err
	}

	var rows []struct {
		ServiceAddress string
		ServicePort    int
	}
	if json.Unmarshal([]byte(out), &rows) != nil || len(rows) != 1 {
		return fmt.Errorf("the catalog lists %s", out)
	}

	_, err = testbed.GetFrom(ctx, n.NetNS(), fmt.Sprint(rows[0].ServiceAddress, ":", rows[0].ServicePort))
	return err
}
