package apply

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/cause"
)

func TestSecretPlan(t *testing.T) {
	const differs, forbidden = string(cause.SecretDiffers), api.CodeForbidden
	for _, tt := range []struct{ stored, given, options, want string }{
		{"", "a=1", "", "create map[a:1]"},
		{"a=1", "a=1", "readonly", "keep map[]"},
		{"a=1", "a=1 b=2", "", "update map[a:1 b:2]"},
		{"a=1", "a=2", "", differs},
		{"a=1 b=2", "a=1", "", differs},
		{"a=1 b=2", "a=2", "update", "update map[a:2]"},
		{"a=1", "a=2 b=2", "keep", "update map[a:1 b:2] kept"},
		{"a:base64=/w==", "a=1", "keep", "keep map[] kept"},

		{"a=1", "a=2", "git", differs},
		{"a=1 b=2", "a=1", "git", "keep map[] kept warned"},
		{"a=1", "a=2", "sops", differs},
		{"a=1", "a=2", "git sops", "update map[a:2]"},
		{"a=1", "a=2", "git sops keep", "keep map[] kept"},

		{"", "a=1", "readonly", forbidden},
		{"a=1", "a=2", "readonly update", forbidden},
		{"", "a=1", "hidden", "create map[a:1]"},
		{"a=1", "a=1", "hidden", differs},
		{"a=1", "a=1", "hidden update", forbidden},
		{"a=1", "a=1 b=2", "hidden keep", "keep map[] uncompared"},
		{"", "a=1", "hidden unlisted keep", forbidden},
		{"a=1", "a=1", "hidden unlisted sops", differs},
		{"a=1", "a=1", "hidden unlisted sops keep", "keep map[] uncompared"},
		{"a=1", "a=1", "hidden unlisted sops git", forbidden},
		{"", "a=1", "readonly sops keep", "keep map[] uncompared"},
	} {
		has := func(option string) bool { return strings.Contains(tt.options, option) }
		s := Secret{
			ApplySecret: api.ApplySecret{Path: "secrets/db", Items: itemsOf(tt.given), Decrypted: has("sops")},
			Allow:       api.Allow{Secrets: has("update"), KeptSecrets: has("keep")}, FromGit: has("git"),
			Exists: tt.stored != "", MayList: !has("unlisted"), MayCompare: !has("hidden"), MayWrite: !has("readonly"),
		}
		if s.MayCompare {
			s.Stored = itemsOf(tt.stored)
		}

		if got := describeSecretPlan(s.Plan()); got != tt.want {
			t.Errorf("%q over %q with %q: got %q, want %q", tt.given, tt.stored, tt.options, got, tt.want)
		}
	}
}

func itemsOf(text string) map[string]string {
	items := map[string]string{}
	for item := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(item, "=")
		items[name] = value
	}
	return items
}

func describeSecretPlan(items map[string]string, plan api.PlannedSecret, err error) string {
	if e, refused := errors.AsType[*api.Error](err); refused && e.Cause != "" {
		return string(e.Cause)
	} else if refused {
		return e.Code
	}

	text := fmt.Sprint(plan.Action, " ", items)
	if len(plan.Kept) > 0 {
		text += " kept"
	}
	if len(plan.Warnings) > 0 {
		text += " warned"
	}
	if plan.Uncompared {
		text += " uncompared"
	}
	return text
}
