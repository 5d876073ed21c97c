package smoke_test

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/gif"
	"image/png"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/browsertest"
)

const (
	recordingWidth = 900
	recordingLimit = 1_500_000 // bytes
	recordedCall   = `countersign submit billing POST /refunds --why 'charged twice' --wait \
    -d '{"charge": "ch_42", "amount": 4900}'`
)

// TestRecording records the README's picture to the file in RECORDING: a call, its card, the approval and the result.
// The upper half shows the real output of the command, and the lower half is the emulator's page.
func TestRecording(t *testing.T) {
	out := os.Getenv("RECORDING")
	if out == "" {
		t.Skip("make recording runs this")
	}
	t.Setenv("SCREENSHOTS", t.TempDir())
	dir, binary := build(t)
	d := startDev(t, binary, dir, freePorts(t))
	r := recorder{
		terminal: browsertest.Open(t, "about:blank", browsertest.Size{Width: recordingWidth, Height: 196}),
		slack:    browsertest.Open(t, string(d.Slack)+"/#U02BO/C01BILLING", browsertest.Size{Width: recordingWidth, Height: 430}),
	}
	r.slack.Await("body", "billing-approvals")
	for typed := 0; typed < len(recordedCall); typed += 9 {
		r.frame(t, recordedCall[:typed], 8)
	}
	r.frame(t, recordedCall, 80)

	output, err := os.Create(filepath.Join(dir, "terminal")) //nolint:gosec // a temporary directory
	require.NoError(t, err)
	t.Cleanup(func() { _ = output.Close() })
	screen := func() string {
		text, err := os.ReadFile(output.Name())
		require.NoError(t, err)
		return recordedCall + "\n" + string(text)
	}
	call := exec.CommandContext(t.Context(), "sh", "-c", recordedCall)
	call.Env = []string{"PATH=" + dir, "COUNTERSIGN_URL=" + d.API, "COUNTERSIGN_KEY=" + d.APIKey}
	call.Stdout, call.Stderr = output, output
	require.NoError(t, call.Start())

	r.slack.Await("body", "Approval needed")
	r.frame(t, screen(), 350)
	r.slack.Press("", "Approve")
	r.slack.Await(`//dialog[@id="confirm"]`, "Approve this")
	r.frame(t, screen(), 250)
	r.slack.Press(`//dialog[@id="confirm"]`, "Approve")
	require.NoError(t, call.Wait())
	r.slack.Await("body", "Executed")
	r.frame(t, screen(), 600)
	d.interrupt(t)

	recording := r.encode(t)
	require.Less(t, len(recording), recordingLimit)
	require.NoError(t, os.WriteFile(out, recording, 0o644)) //nolint:gosec // it is published
}

// recorder collects the frames of an animated GIF.
type recorder struct {
	terminal, slack *browsertest.Tab
	frames          []*image.RGBA
	delays          []int // in hundredths of a second
}

// frame shows a text in the terminal, and adds a picture of both tabs.
func (r *recorder) frame(t *testing.T, text string, delay int) {
	t.Helper()
	r.terminal.Run(fmt.Sprintf(`document.body.style.cssText =
		"margin: 12px 16px; background: #14161c; color: #e8e8e8; font: 13px/18px monospace; white-space: pre-wrap; overflow: hidden";
		document.body.textContent = %q`, "$ "+strings.TrimSpace(text)))
	top, bottom := screenshot(t, r.terminal), screenshot(t, r.slack)
	frame := image.NewRGBA(image.Rect(0, 0, recordingWidth, top.Bounds().Dy()+bottom.Bounds().Dy()))
	draw.Draw(frame, top.Bounds(), top, image.Point{}, draw.Src)
	draw.Draw(frame, bottom.Bounds().Add(image.Pt(0, top.Bounds().Dy())), bottom, image.Point{}, draw.Src)
	r.frames, r.delays = append(r.frames, frame), append(r.delays, delay)
}

func screenshot(t *testing.T, tab *browsertest.Tab) image.Image {
	t.Helper()
	tab.Screenshot("frame")
	data, err := os.ReadFile(filepath.Join(os.Getenv("SCREENSHOTS"), "frame.png"))
	require.NoError(t, err)
	picture, err := png.Decode(bytes.NewReader(data))
	require.NoError(t, err)
	return picture
}

func (r *recorder) encode(t *testing.T) []byte {
	t.Helper()
	animation := gif.GIF{Delay: r.delays}
	for _, frame := range r.frames {
		paletted := image.NewPaletted(frame.Bounds(), commonestColors(frame))
		draw.Draw(paletted, frame.Bounds(), frame, image.Point{}, draw.Src)
		animation.Image = append(animation.Image, paletted)
	}
	var out bytes.Buffer
	require.NoError(t, gif.EncodeAll(&out, &animation))
	return out.Bytes()
}

// commonestColors returns a palette for a frame. Similar colors count as one, so that a gradient does not fill it.
func commonestColors(frame *image.RGBA) (palette color.Palette) {
	counts := map[uint32]int{}
	samples := map[uint32]color.RGBA{}
	for pixel := range slices.Chunk(frame.Pix, 4) {
		similar := uint32(pixel[0]>>3)<<16 | uint32(pixel[1]>>3)<<8 | uint32(pixel[2]>>3)
		if counts[similar] == 0 {
			samples[similar] = color.RGBA{pixel[0], pixel[1], pixel[2], 255}
		}
		counts[similar]++
	}
	commonest := slices.SortedFunc(maps.Keys(counts), func(a, b uint32) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) })
	for _, similar := range commonest[:min(256, len(commonest))] {
		palette = append(palette, samples[similar])
	}
	return palette
}
