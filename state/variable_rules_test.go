package state

import (
	"slices"
	"strings"
	"testing"
)

func TestMatches(t *testing.T) {
	for pattern, want := range map[string]bool{
		"team-a": true, "*": true, "team-*": true, "*-a": true, "t*m*a": true, "team-a*": true,
		"": false, "team": false, "eam*": false, "*team": false, "t*x*a": false, "team-*-a": false, "*m*m*": false,
	} {
		if got := MatchesPattern(pattern, "team-a"); got != want {
			t.Errorf("%q: got %t, want %t", pattern, got, want)
		}
	}
}

func TestPrecedence(t *testing.T) {
	for want, order := range map[string]func(a, b string) int{
		"ab ab* *ab* *b a* *": ComparePatterns,
		"ab ab* *ab* a* *b *": ComparePatternsAsNomad,
	} {
		got := slices.SortedFunc(strings.FieldsSeq("* a* *b *ab* ab* ab"), order)
		if strings.Join(got, " ") != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// parseRules parses a list of rules: "NAMESPACE ACCESS", or "[nomad] NAMESPACE PATH CAPABILITY".
func parseRules(text string) *VariableRules {
	v := &VariableRules{}
	for rule := range strings.SplitSeq(text, ",") {
		switch f := strings.Fields(rule); len(f) {
		case 2:
			v.AddNamespace(f[0], f[1] == VariableDeny)
		case 3:
			v.AddPath(f[0], f[1], f[2:])
		case 4:
			v.AddNomadPath(f[1], f[2], f[3:])
		}
	}
	return v
}

func TestVariables(t *testing.T) {
	for rules, want := range map[string]string{
		"":                  "",
		"shop db/* read":    "list read some",
		"shop db/* write":   "list some write",
		"shop db/* destroy": "some",
		"shop web/* read":   "some",
		"bank db/* read":    "",

		"* * read, shop read":         "",
		"shop * read, shop db/* list": "list some",
		"shop * read, shop * deny":    "denies revokes",
		"shop * read, shop db/* deny": "denies revokes some",
		"shop * deny, shop db/* read": "list read some",
		"shop deny, shop * read":      "denies revokes",
		"shop * read, bank db/* deny": "list read some",

		// A wider namespace pattern denies if it matches more closely.
		"shop db/* read, * * deny":        "list read revokes some",
		"shop * read, * d* deny":          "denies revokes some",
		"shop db/* read, shop* db/* deny": "denies revokes some",
		"shop web read, * * deny":         "denies revokes some",
		"shop * read, * db/* write":       "list read some",

		"nomad shop db/* read":              "list read some",
		"nomad shop db/* write":             "some write",
		"nomad bank db/* read":              "",
		"nomad shop db/key list":            "list revokes some",
		"nomad shop * deny":                 "denies",
		"nomad shop * deny, shop db/* read": "denies some",
		"nomad shop db/* read, shop * deny": "denies revokes some",
		"nomad shop db/* read, shop deny":   "denies revokes",
	} {
		const namespace, path = "shop", "db/key"
		v := parseRules(rules)
		for name, got := range map[string]bool{
			VariableList:  v.Allows(namespace, path, VariableList),
			VariableRead:  v.Allows(namespace, path, VariableRead),
			VariableWrite: v.Allows(namespace, path, VariableWrite),
			"denies":      v.Denies(namespace, path),
			"revokes":     v.Revokes(namespace, path),
			"some":        v.AllowsSome(namespace),
		} {
			if got != strings.Contains(want, name) {
				t.Errorf("%q: %s is %t, want only %q", rules, name, got, want)
			}
		}
	}
}
