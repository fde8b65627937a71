package config

import (
	"strings"
	"testing"
)

func TestNegativeLimitIsRejected(t *testing.T) {
	c := Dev()
	c.Limits.HTTPMaxConnsPerClient = -1
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "limits.http_max_conns_per_client: must be") {
		t.Errorf("got %v", err)
	}
}
