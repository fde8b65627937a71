package main

import (
	"io"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestPipelineSettingMistakes(t *testing.T) {
	withRemote(t, func(_ *testing.T, r *remote) {
		secret := r.admin.env["DROVER_TOKEN"]
		ci := r.laptop("DROVER_ADDR", "https://10.0.0.1:4646", "DROVER_CACERT", r.caFile)
		ci.expect("job status", 1, "set DROVER_TOKEN")
		for _, token := range []string{secret + "\n", " " + secret + "\r\n"} {
			ci.env["DROVER_TOKEN"] = token
			ci.must("job status")
		}
		ci.expect("job status --address 10.0.0.1", 1, "has no port", "try https://10.0.0.1:4646")
		ci.env["DROVER_TOKEN"] = "Name = ci\nSecret ID = " + secret
		ci.expect("job status", 1, "the token contains a line break")
	})
}

// The errors are those of a released agent to `acl token renew` and `invite --token-ttl`.
func TestOlderAgentIsExplained(t *testing.T) {
	a := newApp(strings.NewReader(""), io.Discard, io.Discard)
	for err, older := range map[*api.Error]bool{
		api.NewError(api.CodeNoRoute, "GET /v1/openapi.json describes all paths",
			"there is no path /v1/acl/token/self/renew"): true,
		api.NewError(api.CodeInvalid, "", `the body has an unknown field "TokenTTL"`): true,
		api.NewError(api.CodeInvalid, "", "ttl: must not be negative"):                false,
	} {
		if text := explain(a, err); strings.Contains(text, "older version") != older {
			t.Error(text)
		}
	}
}
