package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func TestRestartOfExitedGroups(t *testing.T) {
	tier.Slow(t, "waits for several final exits")
	inVirtualTime(t, func(t *testing.T) {
		group := func(name, config, more string) string {
			return fmt.Sprintf(`group %q {
		  restart {
		    on_failure = true
		    attempts   = 0
		  }
		  task "t" {
		    driver = "fake"
		    config {
		      %s
		    }
		  }
		  %s
		}
		`, name, config, more)
		}
		const exits, afterDB = "run_for = \"10ms\"\nexit_code = ", "depends_on {\ngroup = \"db\"\n" +
			"condition = \"started\"\nordered = true\n}"
		groups := group("app", "", afterDB) + group("db", "", "") + group("seed", exits+"0", "") +
			group("crash", exits+"1", "")

		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.file("shop.hcl", "job \"shop\" {\n"+groups+"}\n"))
		h.waitAllocs("shop", 1, state.ClientFailed)
		h.waitOutput("job why shop", 0, `"seed": 1 of 1 allocation placed (1 complete)`)

		out := h.must("job", "restart", "--group", "app", "--group", "db", "--group", "seed", "shop")
		order := regexp.MustCompile(`shop\.\w+`).FindAllString(out, -1)
		if got, want := strings.Join(order, " "), "shop.db shop.seed shop.app"; got != want {
			t.Errorf("restarted %s, want %s", got, want)
		}
		h.wantOutput("job restart shop", 1, "Restarting 3 allocations", "the replacement failed")
	})
}
