package openapi

import (
	"reflect"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// componentName returns the name of a struct in the document. Generated clients use it as a type name, so it must never
// change. If a new type has the Go name of a released one, give the new type another name here.
func componentName(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[api.CSIVolume]():
		return "ApiCSIVolume"
	case reflect.TypeFor[api.Input]():
		return "ApiInput"
	case reflect.TypeFor[api.LogConfig]():
		return "ApiLogConfig"
	case reflect.TypeFor[api.ProbeResult]():
		return "ApiProbeResult"
	case reflect.TypeFor[api.ScalingEvent]():
		return "ApiScalingEvent"
	case reflect.TypeFor[api.ScalingOverride]():
		return "ApiScalingOverride"
	case reflect.TypeFor[api.UpgradeOrder]():
		return "Order"
	case reflect.TypeFor[api.UpgradeReport]():
		return "Report"
	case reflect.TypeFor[deploy.Change]():
		return "JobChange"
	case reflect.TypeFor[state.Release]():
		return "JobRelease"
	case reflect.TypeFor[site.Probe]():
		return "SiteProbe"
	case reflect.TypeFor[site.Route]():
		return "SiteRoute"
	}

	name, _, _ := strings.Cut(t.Name(), "[") // without type arguments
	if base, ok := strings.CutSuffix(name, "Response"); ok {
		return base + "Answer" // code generators use the suffix Response for their own types
	}
	return name
}

// formerFields returns the fields that a struct's component keeps, because a release used its name for another type.
func formerFields(t reflect.Type) map[string]reflect.StructField {
	if t == reflect.TypeFor[site.ProbeResult]() {
		return listing.FieldsByJSONName(reflect.TypeFor[api.ProbeResult]())
	}
	return nil
}
