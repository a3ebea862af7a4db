package patches

import "testing"

type noticeHooks struct{ OnNotice func(*struct{ Code string }) }

func TestPgxWireTakesOnlyAKnownCopyOfTheHooks(t *testing.T) {
	known := struct {
		txStatus        byte
		config, runtime *noticeHooks
	}{'I', &noticeHooks{}, &noticeHooks{}}
	if w := FindPgxWire(&known); w == nil || w.OnNotice.Addr().Interface() != &known.runtime.OnNotice {
		t.Error("the wire lacks the hook that pgx calls")
	}

	unknown := struct {
		txStatus        byte
		config, session *noticeHooks
	}{'I', &noticeHooks{}, &noticeHooks{}}
	if FindPgxWire(&unknown) != nil {
		t.Error("the wire has a hook that pgx may never call")
	}
}
