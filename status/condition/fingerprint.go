package condition

import (
	"context"
	"errors"

	"github.com/drover-io/drover/state"
)

// fingerprintKinds returns the kinds that a node also reports in its fingerprint, where constraints and the overview
// read them. Their subsystems have already damped them.
func fingerprintKinds() []Kind {
	return []Kind{
		{
			Code: state.ConditionPodNetworkFailing, Attribute: state.AttrPodsFault,
			Summary: "has a failing pod network",
			Causes:  allocationsAnd(state.ConditionDNSFailing, state.ConditionIngressFailing),
		},
		{Code: state.ConditionDNSFailing, Attribute: state.AttrNamesFault, Summary: "does not resolve service names"},
		{Code: state.ConditionIngressFailing, Attribute: state.AttrNoIngress, Summary: "does not serve all routes"},
		{Code: state.ConditionCatalogFailing, Attribute: state.AttrCatalogFault, Summary: "cannot serve the catalog"},
		{Code: state.ConditionPathMTUTooLow, Attribute: state.AttrPathPeer, Summary: "loses large packets to a node"},
		{
			Code: state.ConditionShareFailing, Attribute: state.AttrShareProblem, Summary: "cannot use a network share",
			Causes: []string{state.ProblemFailing, state.ProblemStop},
		},
		{
			Code: state.ConditionStoragePoolFailing, Attribute: state.AttrStoragePoolFault,
			Summary: "has an impaired storage pool",
			Causes:  []string{state.ProblemVolume, string(state.ConditionVolumeOperationFailing)},
		},
		{Code: state.ConditionEncryptionFailing, Summary: "cannot encrypt pod network traffic"},
		{Code: state.ConditionDriverFailing, Summary: "has an unhealthy driver", Causes: allocationsAnd()},
	}
}

// ObserveFingerprint records the failures that a node's fingerprint contains.
func ObserveFingerprint(ctx context.Context, n *state.Node) {
	observe := func(code state.ConditionCode, subject string, failing bool, message string) {
		var err error
		if failing {
			err = errors.New(message)
		}
		Observe(ctx, code, subject, err)
	}

	for _, k := range fingerprintKinds() {
		if k.Attribute != "" {
			observe(k.Code, "", n.Attributes[k.Attribute] != "", n.Attributes[k.Attribute])
		}
	}
	observe(state.ConditionEncryptionFailing, "", n.NetKey != "" && !n.Encrypts(), n.Attributes[state.AttrUnencrypted])
	for name, d := range n.Drivers {
		observe(state.ConditionDriverFailing, name, d.Detected && !d.Healthy, d.HealthDescription)
	}
}
