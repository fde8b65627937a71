package backupnode

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestTransferEndsWhenTheLeaderIsSilent(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		server, err := api.New(api.Config{Addr: "http://127.0.0.1:1",
			Dial: func(context.Context, string, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return conn, nil
			}})
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancelCause(t.Context())
		start := time.Now()
		(&transfer{server: server, cancel: cancel, reached: true}).watchGrant(ctx)

		took, cause := time.Since(start), context.Cause(ctx)
		if took > time.Minute || !strings.Contains(cause.Error(), "has not responded") {
			t.Errorf("ended after %s with: %v", took, cause)
		}
	})
}
