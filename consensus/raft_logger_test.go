package consensus

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestSingleServerStartsAndStopsWithoutWarnings(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var log strings.Builder
		cl := newCluster(t, func(c *Config) {
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Warn})
		})

		s := cl.open("n1", "10.0.0.1")
		time.Sleep(time.Minute) // many heartbeat timeouts
		if err := s.Bootstrap([]Server{{s.id, s.addr}}); err != nil {
			t.Fatal(err)
		}
		cl.stop(cl.leader())

		cl.open("n1", "10.0.0.1")
		cl.stop(cl.leader())
		if log.Len() > 0 {
			t.Errorf("the server logged:\n%s", &log)
		}
	})
}
