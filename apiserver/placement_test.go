package apiserver

import (
	"net/http"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestSchedulerConfiguration(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("s2")
		got, _, err := c.SchedulerConfig(ctx, api.QueryOptions{})
		if err != nil || got.SchedulerConfig.SchedulerAlgorithm != "binpack" || got.SchedulerConfig.ModifyIndex != 0 {
			t.Fatalf("default configuration: %+v, %v", got, err)
		}
		wantCode(t, errOf(c.SetSchedulerConfig(ctx, api.SchedulerConfigRequest{SchedulerAlgorithm: "best"}, nil,
			api.WriteOptions{})), api.CodeInvalid)
		if _, err := c.SetSchedulerConfig(ctx, api.SchedulerConfigRequest{SchedulerAlgorithm: "spread",
			MemoryOversubscriptionEnabled: true}, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		got, meta, err := h.client("c1").SchedulerConfig(ctx, api.QueryOptions{})
		if err != nil || got.SchedulerConfig.SchedulerAlgorithm != "spread" ||
			!got.SchedulerConfig.MemoryOversubscriptionEnabled {
			t.Fatalf("got %+v, %v", got, err)
		}
		old := got.SchedulerConfig.ModifyIndex - 1
		wantCode(t, errOf(c.SetSchedulerConfig(ctx, api.SchedulerConfigRequest{SchedulerAlgorithm: "binpack"}, &old,
			api.WriteOptions{})), api.CodeConflict)
		if res, data := h.raw("s1:4646", http.MethodPut, "/v1/operator/scheduler/configuration?cas=soon", nil,
			[]byte(`{"SchedulerAlgorithm":"spread"}`)); res.StatusCode != http.StatusBadRequest {
			t.Errorf("cas=soon: %s %s", res.Status, data)
		}
		done := make(chan *api.SchedulerConfigResponse, 1)
		go func() {
			got, _, _ := c.SchedulerConfig(ctx, api.QueryOptions{Index: meta.Index, Wait: time.Minute})
			done <- got
		}()
		time.Sleep(time.Second)
		h.must(state.AllowEvictions{Time: 5}) // wakes the watch without changing the configuration
		now := got.SchedulerConfig.ModifyIndex
		if _, err := c.SetSchedulerConfig(ctx, api.SchedulerConfigRequest{SchedulerAlgorithm: "binpack"}, &now,
			api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if woken := <-done; woken == nil || woken.SchedulerConfig.SchedulerAlgorithm != "binpack" {
			t.Errorf("the blocking query returned %+v", woken)
		}
	})
}

func errOf[T any](_ T, err error) error { return err }
