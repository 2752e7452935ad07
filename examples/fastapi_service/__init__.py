"""An order service on FastAPI, whose workers share one data directory.

From the directory `examples`:

    uvicorn fastapi_service.app:app --workers 2

The data directory is $SHOP_DATA_DIR, or `shop-data`.
"""
