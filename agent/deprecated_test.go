package agent

import (
	"testing"

	"github.com/drover-io/drover/agent/config"
)

// A program that was written against dc63e9f loads its configuration with these names.
func TestDeprecatedConfigNames(t *testing.T) {
	cfg, _, err := LoadConfig(ConfigSources{Dev: true, Flags: []ConfigFlag{{Name: "dc", Value: "east"}}})
	if err != nil {
		t.Fatal(err)
	}
	if cfg.Datacenter != "east" || !cfg.Dev || !DevConfig().Dev || DefaultConfig().Dev {
		t.Errorf("LoadConfig = %+v, want a development configuration for datacenter east", cfg)
	}
	if got, want := len(ConfigKeys()), len(config.Keys()); got != want {
		t.Errorf("ConfigKeys returns %d keys, want %d", got, want)
	}
}
