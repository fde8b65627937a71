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

// judgeEncryption fails a drill during which the pod network sent plaintext between machines, and closes the tap.
func (r *rig) judgeEncryption(tap *testbed.Tap) error {
	defer tap.Close()
	encrypted, plaintext, err := tap.Packets()
	if err == nil && plaintext > 0 {
		return fmt.Errorf("%d packets of the pod network crossed the wire unencrypted", plaintext)
	}
	r.progress("%d packets of the pod network crossed the wire, all encrypted", encrypted)
	return err
}
