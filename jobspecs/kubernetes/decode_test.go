package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

func TestSkippingMisplacedFieldKeepsValidOnes(t *testing.T) {
	text := deployment("annotations: {a: b}", "") + service("", "") + ingress(nginxPrefix+"auth-type: basic", "")
	_, err := convertText(text)
	_, skip, _ := strings.Cut(fmt.Sprint(err), "--skip ")

	job := string(mustConvert(t, text, strings.Trim(skip, "'")).Jobs[0].HCL)
	if !strings.Contains(job, "middlewares=") {
		t.Errorf("--skip %s makes the route public:\n%s", skip, job)
	}
}

func TestUnusualValues(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData:\n  p: "

	for input, want := range map[string]string{
		secret + "!" + password:      "stringData.p: starts with !",
		secret + "!!" + password:     "stringData.p: starts with !",
		secret + "!!str " + password: "secrets/s: [p]",

		deployment("", "resources: {limits: {example.com/fpga: 1}}"): "no device plugins",
	} {
		if got := output(convertText(input)); !strings.Contains(got, want) || strings.Contains(got, password) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The errors of other formats would quote the line with the Secret's value.
func TestIncompleteObjectIsManifest(t *testing.T) {
	for _, text := range []string{
		"apiVersion: v1\nmetadata: {name: s}", "kind: Secret\nmetadata: {name: s}",
		`{"kind": "Secret", "metadata": {}}`,
	} {
		if _, err := convertText(text); !IsManifest([]byte(text)) || !strings.Contains(fmt.Sprint(err), "is required") {
			t.Errorf("%s: not read as a manifest; error %v", text, err)
		}
	}
}
