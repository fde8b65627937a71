package state

import "testing"

func TestRestoredVolumeThatGrowsStartsAtTheSizeOfItsFiles(t *testing.T) {
	for dataMB, want := range map[int64]int64{1: MinFirstCapacityMB, 2000: 3000, 7000: 8192} {
		saved := BackupVolume{CapacityMB: 8192, Bytes: 1 << 40, Allocated: dataMB << 20}
		if got := saved.restoredCapacityMB(); got != want {
			t.Errorf("%d MiB of files: got %d MiB, want %d", dataMB, got, want)
		}
	}
}
