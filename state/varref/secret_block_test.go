package varref

import (
	"slices"
	"strings"
	"testing"
)

func TestUsedItems(t *testing.T) {
	const (
		env   = `{{ droverSecretEnv "secrets/db" false "db" }}`
		all   = `{{ droverSecretFiles "secrets/db" true "./v" }}`
		named = `{{ droverSecretFiles "secrets/db" false "./v" "d/\"x" "a" "y" "b" }}`
	)
	for _, c := range []struct{ template, definition, want string }{
		{env, `"${secret.other.a}"`, ""},
		{env, `"${secret.db.a}:${secret.db..b.c} ${secret.db[\"d\"]} ${env[\"secret.db.e\"]}"`, ".b.c a d e"},
		{`{{ droverSecretEnv "secrets/db" true "db" "NAME" "a" }}`, "", "a"},
		{env + `{{ droverSecretEnvAll "secrets/db" false "" }}`, "", "*"},
		{all, `"secrets/v/a" "secrets/v"`, "*"},
		{all, `"secrets/v/${NOMAD_ALLOC_INDEX}"`, "*"},
		{all, `"secrets/v/a" "secrets/v2/b"`, "a"},
		{named, `"secrets/v"`, "a b"},
		{named, `"secrets/v/d"`, "a"},
	} {
		var got []string
		for _, item := range UsedItems([]string{c.template}, c.definition) {
			got = append(got, item.Name)
		}
		slices.Sort(got)
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s with %s uses %q, want %q", c.template, c.definition, got, c.want)
		}
	}
}
