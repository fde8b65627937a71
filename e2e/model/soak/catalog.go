package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
)

// catalogListsReady checks I30.
func catalogListsReady(ctx context.Context, m *model, v *view) error {
	for _, n := range m.nodes {
		checks, err := readCatalog(ctx, m.cluster.Catalog(n.index))
		if err != nil {
			return fmt.Errorf("the catalog of %s: %w", n.name, err)
		}
		passing := map[string][]string{}
		for _, c := range checks {
			i := slices.IndexFunc(v.allocs, func(a api.AllocListItem) bool {
				return strings.Contains(c.ServiceID, a.ID)
			})
			if i >= 0 && v.allocs[i].Namespace != api.DefaultNamespace {
				return fmt.Errorf("the catalog of %s shows %s of namespace %s", n.name, c.ServiceName,
					v.allocs[i].Namespace)
			}
			id := c.ServiceID
			if i >= 0 {
				id = v.allocs[i].ID
			}
			if c.Status == "passing" {
				passing[c.ServiceName] = append(passing[c.ServiceName], id)
			}
		}
		for _, j := range m.jobs {
			got := slices.Sorted(slices.Values(passing[j.id]))
			if isService(j) && j.namespace == api.DefaultNamespace && !slices.Equal(got, v.ready(j)) {
				return fmt.Errorf("service %s: the catalog of %s has %v, but %v are ready", j.id, n.name,
					shortIDs(got), shortIDs(v.ready(j)))
			}
		}
	}
	return nil
}

type catalogCheck struct{ ServiceID, ServiceName, Status string }

// readCatalog returns the checks that a client without a token sees.
func readCatalog(ctx context.Context, t http.RoundTripper) (checks []catalogCheck, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://consul/v1/health/state/any", nil)
	if err != nil {
		return nil, err
	}
	res, err := t.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %s", res.Status)
	}
	err = json.NewDecoder(res.Body).Decode(&checks)
	return checks, err
}
