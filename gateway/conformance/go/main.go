// Sells a unit through a leader kill, with the client that ../generated-client puts into the package api.
//
// Arguments: the events of later_release.py, the nodes as "host:port,...", and a command that kills the leader of
// the group "drop".
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"time"

	"conformance/api"
)

const (
	onSale       = "drop.poster"
	hidden       = "drop.secret"
	newValue     = "from_a_later_release"
	pollInterval = 100 * time.Millisecond
)

var price = api.PriceDescription{Amount: 2500, Currency: "eur"}

type shop struct {
	ctx    context.Context
	client *api.ClientWithResponses
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	shop := shop{ctx, connect(strings.Split(os.Args[2], ","), os.Getenv("FLASHSALE_TOKEN"))}

	product := shop.createProducts()
	hold := shop.hold()

	// The attempts go to the nodes in turn, so every third one now fails.
	output, err := exec.Command(os.Args[3], os.Args[4:]...).CombinedOutput()
	check(err == nil, "cannot kill the leader: %v: %s", err, output)

	check(shop.hold().Id == hold.Id, "the retry made a second hold")
	shop.extend(hold)
	paid := shop.confirm(hold)
	shop.rename(product)
	shop.expectSoldOut()
	shop.restock()
	shop.readEvents(paid)

	readLaterRelease(os.Args[1])
	fmt.Printf("Go: sold order %s through a leader kill\n", *paid.OrderId)
}

func connect(nodes []string, token string) *api.ClientWithResponses {
	authorize := func(_ context.Context, request *http.Request) error {
		request.Header.Set("Authorization", "Bearer "+token)
		return nil
	}
	retrying := &http.Client{Transport: NewRetry(nodes, nil)}
	return must(api.NewClientWithResponses(
		"http://"+nodes[0], api.WithHTTPClient(retrying), api.WithRequestEditorFn(authorize),
	))
}

// createProducts returns the hidden one.
func (shop shop) createProducts() *api.Product {
	poster := api.ProductDescription{
		Name: "Poster", Price: price, Stock: 1, Payment: pointer(api.ProductDescriptionPaymentExternal),
	}
	response := must(shop.client.PutProductWithResponse(shop.ctx, onSale, nil, poster))
	check(response.JSON201 != nil, "cannot create the product: %s", response.Body)

	secret := api.ProductDescription{
		Name: "Secret", Price: price, Stock: 1, OpensAt: pointer("2130-01-01T00:00:00Z"), RequiresCode: pointer(true),
		MaxPerBuyer: pointer[int64](math.MaxUint32),
	}
	response = must(shop.client.PutProductWithResponse(shop.ctx, hidden, nil, secret))
	check(response.JSON201 != nil, "cannot create the hidden product: %s", response.Body)
	return response.JSON201
}

func (shop shop) hold() *api.Reservation {
	params := api.ReserveParams{BuyerId: "alice", IdempotencyKey: "hold"}
	attempt := api.Attempt{Quantity: 1, Metadata: &map[string]*string{"city": pointer("Berlin")}}
	response := must(shop.client.ReserveWithResponse(shop.ctx, onSale, &params, attempt))
	check(response.JSON201 != nil, "cannot reserve: %s", response.Body)
	return response.JSON201
}

func (shop shop) extend(hold *api.Reservation) {
	patch := api.ReservationPatch{ExpiresAt: pointer(hold.ExpiresAt.Add(time.Minute))}
	response := must(shop.client.UpdateReservationWithResponse(shop.ctx, hold.Id, nil, patch))

	extended := response.JSON200
	check(extended != nil && extended.ExpiresAt.Equal(*patch.ExpiresAt), "cannot extend: %s", response.Body)
	check(extended.Metadata["city"] == "Berlin", "extending the hold changed its metadata: %s", response.Body)
}

func (shop shop) confirm(hold *api.Reservation) *api.Reservation {
	params := api.ConfirmReservationParams{IdempotencyKey: pointer("confirm")}
	payment := api.Confirmation{PaymentReference: "invoice-1", Amount: price.Amount, Currency: price.Currency}
	response := must(shop.client.ConfirmReservationWithResponse(shop.ctx, hold.Id, &params, payment))
	check(response.JSON200 != nil && response.JSON200.Status == "paid", "cannot confirm: %s", response.Body)
	return response.JSON200
}

func (shop shop) rename(before *api.Product) {
	patch := api.ProductPatch{Name: pointer("Renamed")}
	response := must(shop.client.UpdateProductWithResponse(shop.ctx, hidden, nil, patch))
	after := response.JSON200
	check(after != nil, "cannot rename: %s", response.Body)

	expected := *before
	expected.Name = "Renamed"
	expected.Revision = after.Revision
	expected.CurrentStock.Version = after.CurrentStock.Version
	expected.StreamUrl = after.StreamUrl
	check(reflect.DeepEqual(*after, expected), "renaming changed more than the name: %s", response.Body)
}

func (shop shop) expectSoldOut() {
	params := api.ReserveParams{BuyerId: "bob", IdempotencyKey: "too-late"}
	response := must(shop.client.ReserveWithResponse(shop.ctx, onSale, &params, api.Attempt{Quantity: 1}))
	problem := response.ApplicationproblemJSON409
	check(problem != nil && problem.Code == "sold_out", "expected sold_out: %s", response.Body)
}

func (shop shop) restock() {
	params := api.AdjustStockParams{IdempotencyKey: "restock"}
	adjustment := api.StockAdjustment{Total: pointer[int64](2), Reason: "found another"}
	response := must(shop.client.AdjustStockWithResponse(shop.ctx, onSale, &params, adjustment))
	check(response.JSON201 != nil, "cannot adjust the stock: %s", response.Body)
}

// readEvents polls until it has an event of each step, or the context ends.
func (shop shop) readEvents(paid *api.Reservation) {
	var params api.ListEventsParams
	var renamed, confirmed, ordered, restocked bool

	for !(renamed && confirmed && ordered && restocked) {
		response := must(shop.client.ListEventsWithResponse(shop.ctx, &params))
		check(response.JSON200 != nil, "cannot list the events: %s", response.Body)

		for _, event := range response.JSON200.Data {
			switch event := must(event.ValueByDiscriminator()).(type) {
			case api.ProductEvent:
				renamed = renamed || event.Data.Name == "Renamed"
			case api.ReservationEvent:
				confirmed = confirmed || event.Data.Status == "paid"
			case api.OrderEvent:
				check(event.Data.Id == *paid.OrderId, "a second order: %s", response.Body)
				ordered = true
			case api.AdjustmentEvent:
				restocked = restocked || event.Data.Reason == "found another"
			}
		}

		params.After = response.JSON200.NextCursor
		time.Sleep(pollInterval)
	}
}

func readLaterRelease(path string) {
	var page api.EventList
	err := json.Unmarshal(must(os.ReadFile(path)), &page)
	check(err == nil, "cannot parse the events of a later release: %v", err)

	product := must(page.Data[0].AsProductEvent()).Data
	check(product.Status == newValue, "the product's status is %s", product.Status)

	reasons := *must(page.Data[1].AsOrderEvent()).Data.DoNotShip
	check(reasons[0] == newValue, "the reasons not to ship are %s", reasons)

	unknown := must(page.Data[2].AsUnknownEvent())
	check(unknown.Type == newValue, "the event's type is %s", unknown.Type)
}

func check(holds bool, format string, arguments ...any) {
	if !holds {
		log.Fatalf(format, arguments...)
	}
}

func must[T any](value T, err error) T {
	check(err == nil, "%v", err)
	return value
}

func pointer[T any](value T) *T {
	return &value
}
