package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const homeFloatingIP = "192.168.0.200"

func floatingIPDrills() []drill {
	return []drill{{
		name: "sites-floating-ip", driver: testbed.DriverExec, servers: 1, clients: 2, lane: 6, once: true,
		runTime: 15 * time.Second, limit: 20 * time.Second, prepare: startService, run: blockHolderUplink,
		config: fmt.Sprintf("ingress { address = %q }", homeFloatingIP),
		sites: []testbed.SiteOptions{
			{Name: "cloud", Kind: testbed.Cloud, Machines: []string{"m1"}},
			{Name: "house", Kind: testbed.Home, Machines: []string{"m2", "m3"}},
		},
	}}
}

// blockHolderUplink cuts the holder of a floating IP off from the server, but not from its neighbor. It returns the
// time until only the neighbor has the address.
func blockHolderUplink(ctx context.Context, r *rig, _ int) (time.Duration, error) {
	var holder *testbed.Node
	hasNewHolder := func(ctx context.Context) error {
		var names []string
		for _, n := range r.bed.Nodes[1:] {
			addrs, err := n.Run(ctx, "ip", "address")
			if err != nil {
				return err
			}
			if strings.Contains(addrs, homeFloatingIP) {
				names = append(names, n.Name)
			}
		}

		if len(names) != 1 || r.bed.Node(names[0]) == holder {
			return fmt.Errorf("%v hold the floating IP", names)
		}
		holder = r.bed.Node(names[0])
		return nil
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 200*time.Millisecond, hasNewHolder); err != nil {
		return 0, err
	}

	blockErr := holder.Site.Block(holder.Machine, r.bed.Nodes[0].PublicIP, true)
	took, err := waitfor.Poll(ctx, time.Minute, 200*time.Millisecond, hasNewHolder)
	return took, errors.Join(blockErr, err)
}
