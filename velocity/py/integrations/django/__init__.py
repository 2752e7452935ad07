"""Django's tasks backend, its worker, and a cache backend. `velocity.django` exports them."""
