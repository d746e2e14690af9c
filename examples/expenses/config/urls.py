from claims import views
from django.contrib.auth.views import LoginView, LogoutView
from django.urls import path

urlpatterns = [
    path("", views.home, name="home"),
    path("expenses/<uuid:pk>/receipt", views.receipt, name="receipt"),
    path("expenses/<uuid:pk>/decide", views.decide, name="decide"),
    path("login", LoginView.as_view(), name="login"),
    path("logout", LogoutView.as_view(), name="logout"),
]
