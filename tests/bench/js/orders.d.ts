// The body that each handler gets: ordersBody in ../handlers.go makes it.

export interface Order {
  id: string;
  email: string;
  at: string;
  status: string;
  note: string;
  lines: { sku: string; qty: number; price: number }[];
}

export interface OrdersRequest {
  body: { text(): string; json(): { orders: Order[] } };
}
