package logkeys

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"testing/slogtest"
)

func TestRepeatedKeysAreRenamed(t *testing.T) {
	var b bytes.Buffer
	log := slog.New(Unique(slog.NewJSONHandler(&b, nil))).With("node", 1)
	for range 2 { // a record does not affect the next one
		b.Reset()
		log.Info("hi", "node", 2, "level", 3, slog.Group("", "node", 4), slog.Group("g", "node", 5, "node", 6))
		want := `"msg":"hi","node":1,"node#2":2,"level#2":3,"node#3":4,"g":{"node":5,"node#2":6}}`
		if !strings.Contains(b.String(), want) {
			t.Errorf("got %swant %s", &b, want)
		}
	}
}

func TestRulesForHandlers(t *testing.T) {
	var b bytes.Buffer
	slogtest.Run(t, func(*testing.T) slog.Handler {
		b.Reset()
		return Unique(slog.NewJSONHandler(&b, nil))
	}, func(t *testing.T) (record map[string]any) {
		if err := json.Unmarshal(b.Bytes(), &record); err != nil {
			t.Fatal(err)
		}
		return record
	})
}
