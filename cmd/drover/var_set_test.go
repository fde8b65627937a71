package main

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestVarSetWithoutReading(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		developer := h.secretFor("--policy=developer")
		h.must("var", "put", "db", "hidden=xyzzy", "old=1")

		if out := h.must("var", "set", developer, "db", "hidden=xyzzy"); !strings.Contains(out, "version 2") {
			t.Errorf("a correct guess can be told from a change: %s", out)
		}
		for range 2 { // a retry succeeds, although the item is gone
			patch := api.VariablePatch{Remove: []string{"old"}}
			v, err := h.api.PatchVariable(t.Context(), "db", patch, nil, api.WriteOptions{RequestID: "r"})
			if err != nil || v.Version != 3 {
				t.Errorf("got %+v, %v, want version 3", v, err)
			}
		}

		var wg sync.WaitGroup
		for i := range 25 {
			wg.Go(func() {
				patch := api.VariablePatch{Set: map[string]string{fmt.Sprint(i): "x"}}
				if _, err := h.api.PatchVariable(t.Context(), "db", patch, nil, api.WriteOptions{}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if got := h.must("var", "get", "db", "-t", "{{len .Items}} {{.Items.hidden}}"); got != "26 xyzzy\n" {
			t.Errorf("got %q, want all 26 items", got)
		}

		for _, verb := range []string{"set", "put"} {
			got := h.run("var", verb, "--json", developer, "db", "a=b")
			if got.code != 0 || strings.Contains(got.all(), "hidden") {
				t.Errorf("var %s: exit code %d\n%s", verb, got.code, got.all())
			}
		}
	})
}

func TestVarSetMistakes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		for _, c := range []struct{ arg, in, want string }{
			{"k=-", "a \n", "a "}, {"k=-", "a\r\n", "a"}, {"k=-", "a\nb\n", "a\nb\n"}, {"k=@-", "a\n", "a\n"},
		} {
			h.runIn(t.Context(), c.in, "var", "set", "db", c.arg)
			if got := h.must("var", "get", "--item", "k", "db"); got != c.want {
				t.Errorf("%s stores %q as %q, want %q", c.arg, c.in, got, c.want)
			}
		}

		h.runIn(t.Context(), "key\n", "var", "put", "db", "k=-")
		if got := h.must("var", "get", "--item", "k", "db"); got != "key\n" {
			t.Errorf("var put stores %q, want every byte", got)
		}
		h.wantOutput("var set db a=@- b=-", 1, "only one item")

		h.must("job", "run", "--detach", h.webJobFile("", ""))
		h.wantOutput("var set web k=v", 0, `no job reads "web"`, "nomad/jobs/web")
	})
}

func TestVarSetBesideEnvFile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.pipe("KEY=1", "deploy app:1 --no-pin --detach --env-file - --secret OWN", 0, "1 secret")
		h.wantOutput("var set nomad/jobs/app KEY=2 OWN=3", 0, "To pass KEY from", "--name app --secret KEY")
		h.wantOutput("job stop --purge --detach app", 0, "nomad/jobs/app/env-file/")
	})
}
