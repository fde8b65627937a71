package soak

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// A service with a host also has a route for NAME.HOST on each of these entry points. Both share port 80 with the
// built-in one.
const (
	OpenEntryPoint   = "lan"    // allows the harness
	ClosedEntryPoint = "remote" // allows only a network that no client is in
)

func entryPoints(remoteHost int) []state.EntryPoint {
	return []state.EntryPoint{
		{Name: OpenEntryPoint, Ports: []int{80}, Allow: []string{"private"}},
		{Name: ClosedEntryPoint, Ports: []int{80}, Allow: []string{fmt.Sprint("203.0.113.", remoteHost)}},
	}
}

func createEntryPoints(ctx context.Context, c *api.Client) error {
	for _, e := range append(entryPoints(1), state.EntryPoint{Name: tcpEntryPoint, Ports: []int{tcpPort}}) {
		if _, err := c.SetEntryPoint(ctx, e, api.WriteOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// changeEntryPoint replaces an entry point with one that treats the harness alike, which must not disturb any route.
func changeEntryPoint(ctx context.Context, m *model, r *rand.Rand) error {
	e := pick(r, entryPoints(1+r.IntN(254)))
	m.log("ingress entrypoint set %s --allow %s", e.Name, e.Allow[0])
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.SetEntryPoint(ctx, e, w))
	})
}
