package agenttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

func TestSitesGiveClientsPublicAddresses(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		const public = "https://" + firstPublicAddress + ":4646"
		root := c.Nodes[0].Root()

		info, err := root.AccessInfo(t.Context())
		if err != nil || fmt.Sprint(info.Addresses) != "["+public+" https://10.0.0.1:4646]" {
			t.Errorf("access: %+v, %v", info, err)
		}
		if region, _, err := root.Region(t.Context(), api.QueryOptions{}); err != nil || region.Pairing.URL != public {
			t.Errorf("region: %+v, %v", region, err)
		}
		if ui, err := root.UIConfig(t.Context()); err != nil || "https://"+ui.Address != public {
			t.Errorf("UI: %+v, %v", ui, err)
		}
	})
}

func TestSitesKeepTheDatacenterOfAMember(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		for first, want := range map[string]string{"": "dc1", "house": "house"} {
			n := c.joinInSite(first, "")
			for i, flag := range []string{first + "new", "", "", ""} {
				n.Stop()
				n.location = site.Location{Site: flag}
				if i != 2 {
					n.Start()
				} else if err := c.tryJoinInSite(n, state.RoleAny); err != nil {
					t.Fatal(err)
				}

				c.WaitReady(30 * time.Second)
				if self := n.agent.Self(); self.Site != first+"new" || self.Datacenter != want {
					t.Errorf("start %d: site %q and datacenter %q, want %q", i, self.Site, self.Datacenter, want)
				}
			}
		}
	})
}

func TestSitesRefuseThePublicAddressOfAnotherNode(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		n := c.addInSite("aws", "")
		n.location.PublicAddress = firstPublicAddress

		err := c.tryJoinInSite(n, state.RoleAny)
		if err == nil || !strings.Contains(err.Error(), "belongs to node n1") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}
