package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestEveryValueOfAnEnvFileIsStored(t *testing.T) {
	const text = "HOOK=https://chat/sesame\nPAT=sesame\u00e9\nEMPTY=\n"
	utf16 := "\xff\xfe"
	for _, r := range text {
		utf16 += string([]byte{byte(r), 0})
	}

	for _, saved := range []string{text, utf16, strings.ReplaceAll(text, "\n", "\r")} {
		r, task := appliedTask(t, map[string]string{
			".env":        saved,
			"compose.yml": shopWeb + "    env_file: .env\n    secrets: [a]\nsecrets: {a: {environment: PAT}}",
		})

		const want = "map[compose/shop/secrets/a:map[value:sesame\u00e9] " +
			"compose/shop/web:map[HOOK:https://chat/sesame PAT:sesame\u00e9]]"
		if value, set := task.Env["EMPTY"]; fmt.Sprint(r.Secrets) != want || !set || value != "" {
			t.Errorf("%q: got %v and %v", saved, r.Secrets, task.Env)
		}
	}
}

func TestVisibleValuesAreNamed(t *testing.T) {
	r, _ := appliedTask(t, map[string]string{
		".env": "HOOK=a\nMODE=b\nURL=pg://bob:sesame1@db\nPG=sesame2\nDB_PASSWORD=sesame3\nUNUSED=c\n",
		"compose.yml": shopWeb +
			"    environment: [A=$HOOK, MODE, B=$URL, PGPASSWORD=$PG, DB_PASSWORD, \"C=${DEFAULT:-d}\"]",
	})
	if !strings.Contains(notesText(r), "the values of HOOK, MODE, URL are visible") {
		t.Errorf("got notes:\n%s", notesText(r))
	}
}

func TestGapsAreRecorded(t *testing.T) {
	r, _ := appliedTask(t, map[string]string{
		".env":    "BUILT=x$U1\nWHOLE=x\n",
		"web.env": "A=x${U2}\nB=${U3:-default}\nC=$BUILT\nU4\nD=$WHOLE\nE=$U5\n",
		"compose.yml": shopWeb + "    env_file: web.env\n" +
			`    environment: [E=e, F=$U6, U7, G=$BUILT, BUILT, "H=${U8:-}", "I=${U9:-default}"]`,
	})

	const want = "map[A:U2 BUILT:U1 C:U1 F:U6 G:U1 H:U8 U4:U4 U7:U7] map[BUILT:U1 U6:U6 U8:U8]"
	if got := fmt.Sprint(r.Incomplete["web"], r.Unset); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
