package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// The test cases are the responses of a released agent to `acl token renew` and `invite --token-ttl`.
func TestOlderAgentIsExplained(t *testing.T) {
	a := NewApp(strings.NewReader(""), io.Discard, io.Discard)
	for err, older := range map[*api.Error]bool{
		api.NewError(api.CodeNoRoute, "GET /v1/openapi.json describes all paths",
			"there is no path /v1/acl/token/self/renew"): true,
		api.NewError(api.CodeInvalid, "", `the body has an unknown field "TokenTTL"`): true,
		api.NewError(api.CodeInvalid, "", "ttl: must not be negative"):                false,
	} {
		if text := FormatError(a, err); strings.Contains(text, "older version") != older {
			t.Error(text)
		}
	}
}
