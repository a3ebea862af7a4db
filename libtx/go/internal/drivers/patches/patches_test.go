package patches

import "testing"

func TestIsBelow(t *testing.T) {
	for version, want := range map[string]bool{"v5.9.9": true, "v4.18.3": true, "v5.10.0": false, "v5.13.1-0.2026-abc": false,
		"v5.2.0-rc.1": true, "": false, "(devel)": false} {
		if isBelow(version, "5.10") != want {
			t.Errorf("%q is below 5.10: want %v", version, want)
		}
	}
}
