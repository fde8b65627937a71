package namespace

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestParseQuota(t *testing.T) {
	want := &state.Quota{Name: "a", Limits: []state.QuotaLimit{{Region: "global", RegionLimit: state.QuotaResources{
		CPU: -1, MemoryMB: 2048, Storage: state.QuotaStorage{VariablesMB: 5},
	}}}}
	status, err := json.Marshal(api.QuotaView{Quota: *want, Namespaces: []string{"shop"}, Usage: []state.QuotaLine{{}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"HCL": "\ufeffname = \"a\"\r\nlimit {\r\n region = \"global\"\r\n variables_limit = 5\r\n" +
			" region_limit {\r\n cpu = -1\r\n memory = \"2 GiB\"\r\n}\r\n}",
		"Nomad's JSON": `{"Name": "a", "Limits": [{"Region": "global", "VariablesLimit": 5, "Hash": null,
			"RegionLimit": {"CPU": -1, "MemoryMB": 2048, "Devices": null, "Storage": null}}]}`,
		"quota status --json": string(status),
	} {
		got, err := ParseQuota("q", []byte(text))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}

// An invalid value must not leave a resource unlimited.
func TestParseQuotaRejectsInvalidValues(t *testing.T) {
	for _, line := range []string{`memroy = 5`, `memory = "much"`, `memory = 0.5`, `memory = "1 KiB"`, `cpu = 0.5`} {
		text := "name = \"a\"\nlimit {\nregion_limit {\n" + line + "\n}\n}"
		q, err := ParseQuota("q", []byte(text))
		if (err == nil && q.Resources().MemoryMB == 0) || (err != nil && !strings.Contains(err.Error(), "q:4:")) {
			t.Errorf("%s: got %+v, %v", line, q, err)
		}
	}
}
