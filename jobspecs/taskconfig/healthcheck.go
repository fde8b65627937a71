package taskconfig

import (
	"github.com/drover-io/drover/internal/values"
)

// Healthcheck says how the probes with from_image use the image's HEALTHCHECK.
type Healthcheck struct {
	Inherit  []string
	Optional bool
}

func healthcheckOptions() []optionEntry {
	return []optionEntry{
		{"healthcheck_inherit", "list of strings", "none", "", "Values of the image's HEALTHCHECK that override " +
			"those of a probe with from_image: interval, timeout or retries", `healthcheck_inherit = ["interval"]`,
			func(o *Options) reader { return into(&o.Healthcheck.Inherit, inheritedValues) }},
		{"healthcheck_optional", "true or false", "false", "", "A probe with from_image passes if the image has no " +
			"HEALTHCHECK", `healthcheck_optional = true`,
			func(o *Options) reader { return into(&o.Healthcheck.Optional, values.Bool) }},
	}
}

func inheritedValues(v any) ([]string, error) {
	names, err := texts(v)
	for i := 0; i < len(names) && err == nil; i++ {
		_, err = oneOf("interval", "timeout", "retries")(names[i])
	}
	return names, err
}

// HealthcheckOf reads the options of a config block that has been validated.
func HealthcheckOf(config map[string]any) (h Healthcheck) {
	h.Inherit, _ = inheritedValues(config["healthcheck_inherit"])
	h.Optional, _ = values.Bool(config["healthcheck_optional"])
	return h
}
