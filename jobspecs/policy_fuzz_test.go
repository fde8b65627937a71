package jobspecs

import (
	"encoding/json"
	"testing"
)

// FuzzParsePolicy checks that a file yields either a policy or errors, and that a policy survives a JSON round trip.
func FuzzParsePolicy(f *testing.F) {
	f.Add("namespace \"a\" {\n policy = \"read\"\n variables {\n path \"x/*\" { capabilities = [\"read\"] }\n }\n}\n" +
		"node { policy = \"write\" }")
	f.Add(`{"namespace": {"a": {"capabilities": ["read-job"]}}}`)
	f.Add(`{"Name": "p", "Namespaces": []}`)
	f.Add(`namespace "a" { policy = "read", variables = { path "x" { capabilities = ["read",] } } }`)
	f.Fuzz(func(t *testing.T, text string) {
		p, diags := ParsePolicy(Source{Name: "p", Data: []byte(text)}, granted)
		if (p == nil) != diags.HasErrors() {
			t.Fatalf("policy %+v with %v", p, diags)
		}
		if p == nil {
			return
		}
		first, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		again, diags := ParsePolicy(Source{Name: "p", Data: first}, granted)
		if second, _ := json.Marshal(again); again != nil && string(first) != string(second) {
			t.Fatalf("%s became %s: %v", first, second, diags)
		}
	})
}
