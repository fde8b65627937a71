package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// teamToken returns the secret of a new token that is limited to the default namespace.
func (h *testCluster) teamToken() string {
	h.t.Helper()
	token, err := h.tokenClient("s1", "management").CreateACLToken(h.t.Context(),
		&api.ACLTokenRequest{Policies: []string{"developer@default"}})
	if err != nil {
		h.t.Fatal(err)
	}
	return token.SecretID
}

func (h *testCluster) tokenClient(at, token string) *api.Client {
	return h.clientAt(at+":4646", api.Config{Token: token, Retries: -1})
}

func TestStreamsHaveSharesOnTheirNode(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		a := h.place("web", "c1")
		h.agents["c1"].setLogs(func(ctx context.Context, _ api.LogsRequest, w io.Writer) error {
			_, err := w.Write(nil)
			<-ctx.Done()
			return err
		})

		for _, step := range []struct {
			at, token string
			want      int
		}{
			{"s1", h.teamToken(), 128}, {"s2", h.teamToken(), 32}, {"c1", h.teamToken(), 0}, {"c1", "management", 160},
		} {
			c, got := h.tokenClient(step.at, step.token), -1
			var err error
			for ; err == nil; got++ {
				_, err = c.Logs(ctx, api.LogsRequest{AllocID: a.ID, Follow: true})
			}
			if got != step.want || !errors.Is(err, api.ErrBusy) {
				t.Errorf("%d streams through %s, want %d: %v", got, step.at, step.want, err)
			}
		}
	})
}

func TestReachedShareRaisesACondition(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		var raised condition.Set
		s := h.agents["s1"].server
		s.watchers.Size = 4
		tokens := []string{h.teamToken(), h.teamToken(), h.teamToken(), "management"}

		var wg sync.WaitGroup
		for i, want := range []int{http.StatusOK, http.StatusOK, http.StatusTooManyRequests, http.StatusOK} {
			r := httptest.NewRequestWithContext(condition.NewContext(t.Context(), &raised), http.MethodGet,
				fmt.Sprintf("/v1/jobs?wait=5s&index=%d", h.lastIndex()), nil)
			r.Header.Set(api.TokenHeader, tokens[i])
			r.Header.Set(headerSender, fmt.Sprintf("%d&%d", i, i)) // users cannot choose their share
			wg.Go(func() {
				w := httptest.NewRecorder()
				s.withUI(s.user).ServeHTTP(w, r)
				if w.Code != want {
					t.Errorf("query %d: status %d, want %d: %s", i, w.Code, want, w.Body)
				}
			})
			synctest.Wait()
		}
		wg.Wait()

		all := raised.List()
		if len(all) != 1 || all[0].Code != state.ConditionRequestsLimited || all[0].Subject != "default" {
			t.Errorf("conditions: %+v", all)
		}
		other := s.grantOf(s.b.State.Snapshot(), Caller{Token: "elsewhere"})
		if n := other.visibleNode(s.b.State.Snapshot(), &state.Node{Conditions: all}); len(n.Conditions) > 0 {
			t.Errorf("another team sees %+v", n.Conditions)
		}
	})
}

func TestWideBodiesAreNotDecoded(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for at, element := range map[string]string{"s1:4646": "{},", "s2:4646": "null,", "c1:4646": "0,"} {
			wide := `{"Volumes":[` + strings.Repeat(element, 65_536) + "{}]}"
			res, data := h.raw(at, http.MethodPut, "/v1/volume/csi/x", nil, []byte(wide))
			expectError(t, res, data, api.CodeTooLarge)
		}
	})
}

func TestSlowBodiesHoldOnlyTheirShare(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		team, start := h.teamToken(), strings.Repeat(" ", 40<<10)
		var wg sync.WaitGroup
		defer wg.Wait()
		for range 32 {
			wg.Go(func() {
				h.sendRaw("s1:4646", "PUT /v1/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: 1048576\r\n"+
					api.TokenHeader+": "+team+"\r\n\r\n"+start)
			})
		}
		synctest.Wait()

		for token, want := range map[string]string{h.teamToken(): api.CodeBusy, "developer": api.CodeInvalid} {
			res, data := h.raw("s2:4646", http.MethodPut, "/v1/jobs", http.Header{api.TokenHeader: {token}},
				[]byte(start))
			expectError(t, res, data, want)
		}
	})
}

func TestSlowRejectionIsNotBlamedOnTheLeader(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.agents["s1"].server.b.Jobs = JobsFunc(func([]byte) (*state.Job, []string, error) {
			h.advance(9 * time.Second)
			return nil, nil, errors.New("too many tasks")
		})
		res, data := h.raw("s1:4646", http.MethodPut, "/v1/jobs", nil, []byte(`{"Job":{}}`))
		expectError(t, res, data, api.CodeInvalid)
	})
}

func TestStoredJobsHaveAShareOfMemory(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.agents["s1"].server.b.Limits.MaxJobMemory = 250_000
		c := h.tokenClient("s1", "management")
		register := func(namespace, id, text string, want error) {
			t.Helper()
			j := testJob(id, 0)
			j.Namespace, j.TaskGroups[0].Tasks[0].Env = namespace, map[string]string{"A": strings.Repeat(text, 100_000)}
			_, err := c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: j},
				api.WriteOptions{Namespace: namespace})
			if !errors.Is(err, want) {
				t.Fatalf("%s/%s: got %v, want %v", namespace, id, err, want)
			}
		}

		for _, id := range []string{"a", "b", "c"} {
			register("default", id, "1", nil)
			register("shop", "a", "1", nil) // stored once
		}
		register("shop", "b", "1", nil)
		register("shop", "c", "1", api.ErrConflict)
		register("shop", "b", "2", nil)
		register("shop", "b", "3", api.ErrConflict)
		register("bank", "a", "1", nil)
	})
}

func TestStackRevertsCountAgainstShareOfMemory(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.addTeams()
		h.agents["s1"].server.b.Limits.MaxJobMemory = 250_000
		for _, text := range []string{"1", "2"} {
			j := testJob("a", 0)
			j.Namespace, j.TaskGroups[0].Tasks[0].Env = "shop", map[string]string{"A": strings.Repeat(text, 100_000)}
			apply := state.ApplyJobs{Stack: "app", Namespace: "shop", Jobs: []state.AppliedJob{{Job: j}}}
			if stack := h.current().Stack("shop", "app"); stack != nil {
				apply.StackModifyIndex = stack.ModifyIndex
				apply.Jobs[0].JobModifyIndex = h.current().Job("shop", "a").JobModifyIndex
			}
			h.must(apply)
		}

		for _, want := range []error{nil, api.ErrConflict} {
			previous := h.current().Stack("shop", "app").Versions[1].Version
			_, err := h.client("s1").RevertStack(t.Context(), "app", previous, api.WriteOptions{Namespace: "shop"})
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
	})
}
