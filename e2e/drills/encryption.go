package main

import (
	"fmt"

	"github.com/drover-io/drover/e2e/testbed"
)

// tap starts counting the pod network's packets. It returns nil for an open cluster, which does not encrypt.
func (d drill) tap(r *rig) (*testbed.Tap, error) {
	if d.openCluster {
		return nil, nil
	}
	if err := r.bed.CheckEncryption(); err != nil {
		return nil, err
	}
	return r.bed.Wire.Tap()
}

// checkEncryption closes the tap and returns an error if the pod network sent plaintext between machines.
func (r *rig) checkEncryption(tap *testbed.Tap) error {
	defer tap.Close()
	encrypted, plaintext, err := tap.Packets()
	if err == nil && plaintext > 0 {
		return fmt.Errorf("%d pod network packets crossed the bridge unencrypted", plaintext)
	}
	r.progress("%d pod network packets crossed the bridge, all encrypted", encrypted)
	return err
}
