//go:build e2e

package main

import (
	"encoding/xml"
	"slices"
	"testing"
)

func TestChartDrawsEachPeerInProportion(t *testing.T) {
	var r report
	r.addLead("CSV", "A & B", []float64{0.5}, 1)
	r.add("no peer", "ratio", []float64{9})
	r.addLead("JSON", "C", []float64{1, 2, 4}, 1)
	var svg struct {
		Texts []string `xml:"text"`
		Bars  []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(r.chart()), &svg); err != nil {
		t.Fatal(err)
	}
	if want := []string{"JSON", "C", "2.0 ×", "CSV", "A & B", "0.5 ×", "equal"}; !slices.Equal(svg.Texts[1:], want) {
		t.Errorf("labels %q, want %q", svg.Texts[1:], want)
	}
	if bars := svg.Bars[1:]; len(bars) != 2 || bars[0].Width != "280" || bars[1].Width != "70" {
		t.Errorf("bars %v, want widths of 280 and 70", bars)
	}
}
