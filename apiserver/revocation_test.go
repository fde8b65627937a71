package apiserver

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestRevocationEndsHandlersThatIgnoreIt uses a handler that only copies, as that of a download does.
func TestRevocationEndsHandlersThatIgnoreIt(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		alloc := h.place("web", "s1").ID
		h.agents["s1"].logs = func(_ context.Context, _ api.LogsRequest, w io.Writer) (err error) {
			for i := 0; i < 100 && err == nil; i++ {
				time.Sleep(100 * time.Millisecond)
				_, err = io.WriteString(w, "x")
			}
			return err
		}
		h.must(state.PutACLPolicy{Policy: state.AllowAll("guest")})
		h.must(state.PutACLToken{Token: &state.ACLToken{AccessorID: "guest", SecretHash: HashSecret("guest"),
			Type: state.TokenClient, Policies: []string{"guest"}}})

		s, err := h.as("s1", "guest").Logs(t.Context(), api.LogsRequest{AllocID: alloc, Task: "server"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()

		h.must(state.DeleteACLToken{AccessorID: "guest"})
		done := make(chan struct{})
		go func() {
			defer close(done)
			if data, err := io.ReadAll(s); err == nil || len(data) > 15 {
				t.Errorf("got %d bytes and %v", len(data), err)
			}
		}()
		h.advance(11 * time.Second)
		<-done
	})
}
